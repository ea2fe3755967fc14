// Package scenario is what both Go drivers share: the records, the comparison and the STEP lines of ../README.md.
package scenario

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"strings"
	"time"
)

// Partitions, Count and Deadline are those of every driver.
const (
	Partitions = 4
	Count      = 200
	Deadline   = 40 * time.Second
)

// Bootstrap is the broker under test; Prefix keeps one run's topics and groups apart from another's.
var (
	Bootstrap = os.Getenv("OTTLA_BOOTSTRAP")
	Prefix    = os.Getenv("OTTLA_PREFIX")
	failed    bool
)

// Header is one record header.
type Header struct {
	Key   string
	Value string
}

// Record is one record as it is compared: Value is nil for a tombstone.
type Record struct {
	Partition int
	Key       []byte
	Value     []byte
	Headers   []Header
}

// Records makes deterministic records: every tenth is a tombstone, every seventh is worth compressing.
func Records(tag string) []Record {
	made := make([]Record, 0, Count)
	for i := range Count {
		r := Record{Partition: i % Partitions, Key: fmt.Appendf(nil, "key-%d", i)}
		if i%10 != 9 {
			n := 1
			if i%7 == 0 {
				n = 60
			}
			r.Value = bytes.Repeat(fmt.Appendf(nil, "%s-%d ", tag, i), n)
		}
		if i%3 == 0 {
			r.Headers = []Header{{"tag", tag}, {"tag", "twice"}}
		}
		made = append(made, r)
	}
	return made
}

// Compare wants every record once, in the order of its partition.
func Compare(sent, got []Record) error {
	for p := range Partitions {
		want, have := of(sent, p), of(got, p)
		for i := 0; i < min(len(want), len(have)); i++ {
			if !reflect.DeepEqual(want[i], have[i]) {
				return fmt.Errorf("partition %d, record %d: sent %+v, got %+v", p, i, want[i], have[i])
			}
		}
		if len(want) != len(have) {
			return fmt.Errorf("partition %d: sent %d records, got %d", p, len(want), len(have))
		}
	}
	return nil
}

func of(records []Record, partition int) []Record {
	var some []Record
	for _, r := range records {
		if r.Partition == partition {
			some = append(some, r)
		}
	}
	return some
}

// WaitUntil polls the condition until it holds.
func WaitUntil(what string, condition func() bool) error {
	for end := time.Now().Add(Deadline); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("not within %v: %s", Deadline, what)
		}
	}
	return nil
}

// Client names the client under test.
func Client(name, version string) { fmt.Printf("CLIENT %s %s\n", name, version) }

// Step runs one step and prints its line; a failure does not stop the steps after it.
func Step(name string, action func() error) {
	StepWithDetail(name, func() (string, error) { return "", action() })
}

// StepWithDetail is Step with a sentence for the line.
func StepWithDetail(name string, action func() (string, error)) {
	detail, err := guarded(action)
	if err != nil {
		failed = true
		fmt.Printf("STEP %s fail %s\n", name, strings.ReplaceAll(err.Error(), "\n", " "))
		return
	}
	fmt.Println(strings.TrimSpace("STEP " + name + " ok " + strings.ReplaceAll(detail, "\n", " ")))
}

func guarded(action func() (string, error)) (detail string, err error) {
	defer func() {
		if p := recover(); p != nil {
			fmt.Fprintf(os.Stderr, "%s\n", debug.Stack())
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return action()
}

// Module is the version of a module as go.mod pinned it.
func Module(path string) string {
	info, ok := debug.ReadBuildInfo()
	if ok {
		for _, m := range info.Deps {
			if m.Path == path {
				return m.Version
			}
		}
	}
	return "?"
}

// Finish ends the driver with its exit code.
func Finish() {
	if failed {
		os.Exit(1)
	}
}

// Member is a running member of a consumer group.
type Member interface {
	// State returns its partitions and the records that it has received.
	State() (map[int]bool, []Record)
	Leave() error
}

// Rebalance lets two members share the partitions of a topic; then one leaves and the other takes over.
func Rebalance[M Member](create func(string) error, join func(topic, group string) (M, error), produce func(string, []Record) error) error {
	count := func(m M) int { assigned, _ := m.State(); return len(assigned) }
	topic, group := Prefix+"-rebalance", Prefix+"-rebalance-group"
	if err := create(topic); err != nil {
		return err
	}
	a, err := join(topic, group)
	if err != nil {
		return err
	}
	if err := WaitUntil("the first member has every partition", func() bool { return count(a) == Partitions }); err != nil {
		return err
	}
	b, err := join(topic, group)
	if err != nil {
		return err
	}
	shared := func() bool {
		both := map[int]bool{}
		for _, m := range []M{a, b} {
			assigned, _ := m.State()
			for p := range assigned {
				both[p] = true
			}
		}
		return len(both) == Partitions && count(a) == 2 && count(b) == 2
	}
	if err := WaitUntil("two members share the partitions", shared); err != nil {
		return err
	}
	sent := Records("rebalance")
	if err := produce(topic, sent); err != nil {
		return err
	}
	all := func() []Record { _, x := a.State(); _, y := b.State(); return append(x, y...) }
	if err := WaitUntil("every record arrives", func() bool { return len(all()) >= len(sent) }); err != nil {
		return err
	}
	if err := Compare(sent, all()); err != nil {
		return err
	}
	if err := a.Leave(); err != nil {
		return err
	}
	if err := WaitUntil("the remaining member takes over", func() bool { return count(b) == Partitions }); err != nil {
		return err
	}
	return b.Leave()
}
