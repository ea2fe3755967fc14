// Writes delayed records with franz-go, and measures how late a read_committed consumer receives them.
// It fails if a record is early, duplicated, missing or in another partition.
package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	address    = flag.String("address", "127.0.0.1:9092", "bootstrap server")
	topic      = flag.String("topic", "orders", "target topic, which must be empty")
	partitions = flag.Int("partitions", 1, "partitions of the topic")
	records    = flag.Int("records", 1000, "number of records")
	rate       = flag.Int("rate", 0, "records per second; 0 is unlimited")
	delay      = flag.Duration("delay", time.Second, "minimum delay")
	spread     = flag.Duration("spread", 0, "maximum random addition to the delay")
	batchBytes = flag.Int("batch-bytes", 16384, "maximum size of a batch")
	together   = flag.Bool("together", false, "count all delays from the start of the run")
	consumes   = flag.Bool("consume", true, "wait for the delivery")
)

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(*address))...)
	check(err)
	return client
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Each value starts with the record's number and its due time.
func produce(ctx context.Context) {
	client := connect(kgo.DefaultProduceTopic(*topic+".later"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(int32(*batchBytes)), kgo.ProducerLinger(5*time.Millisecond))
	defer client.Close()
	start := time.Now()
	for n := range *records {
		if *rate > 0 {
			time.Sleep(time.Until(start.Add(time.Duration(n) * time.Second / time.Duration(*rate))))
		}
		from := start
		if !*together {
			from = time.Now()
		}
		due := from.Add(*delay + rand.N(*spread+1)).UnixMilli()
		value := make([]byte, 100)
		binary.BigEndian.PutUint64(value, uint64(n))
		binary.BigEndian.PutUint64(value[8:], uint64(due))
		record := &kgo.Record{Key: fmt.Append(nil, start.UnixMilli(), n), Value: value, Partition: int32(n % *partitions), Headers: []kgo.RecordHeader{
			{Key: "ottla-deliver-at", Value: strconv.AppendInt(nil, due, 10)},
			{Key: "ottla-deliver-id", Value: []byte("expiry")},
		}}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(ctx))
	if *together && time.Since(start) > *delay {
		log.Fatal("records were due before all were written: increase -delay")
	}
}

// Returns how many milliseconds late each record was.
func consume(ctx context.Context) []int64 {
	client := connect(kgo.ConsumeTopics(*topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	seen, late := make([]bool, *records), make([]int64, 0, *records)
	for len(late) < *records {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		now := time.Now().UnixMilli()
		fetches.EachRecord(func(record *kgo.Record) {
			n, due := int(binary.BigEndian.Uint64(record.Value)), int64(binary.BigEndian.Uint64(record.Value[8:]))
			hasHeaders := len(record.Headers) == 3 && record.Headers[2].Key == "ottla-delivered"
			if seen[n] || record.Timestamp.UnixMilli() < due || int(record.Partition) != n%*partitions || !hasHeaders {
				log.Fatalf("record %d, due at %d, is duplicated, early or changed: %+v", n, due, record)
			}
			seen[n], late = true, append(late, now-due)
		})
	}
	return late
}

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	if !*consumes {
		produce(ctx)
		return
	}
	go produce(ctx)
	late := consume(ctx)
	slices.Sort(late)
	fmt.Println(late[len(late)/2], late[len(late)*99/100], late[len(late)-1])
}
