import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.ObjectWriter;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.function.Function;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.Joined;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.StateRestoreListener;

/** The workloads of programs.rs for Kafka Streams: {@code java -cp 'classes:kafka/*' Load WORKLOAD ID BOOTSTRAP STATE_DIR run|restore}. */
public final class Load {
    private static final Serde<String> TEXT = Serdes.String();
    private static final Serde<Long> LONG = Serdes.Long();
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Duration WARM_UP = seconds(15);

    private Load() {}

    public record Person(String name, String city, String state) {}
    public record Auction(String item, String seller, int category, long opened, long expires) {}
    public record Bid(long auction, long bidder, long price, long made, String channel, String extra) {}
    public record Converted(long auction, long bidder, double price, long made) {}
    public record Price(long auction, long price) {}
    public record Closing(int category, String seller, long price, boolean is_valid) {}
    public record Average(long sum, long count) {}

    public static void main(String[] args) throws InterruptedException {
        if (args[4].equals("restore")) {
            // The first restoration warms up the JVM.
            restore(args);
            System.out.println(restore(args));
            return;
        }
        warmUp(args);
        KafkaStreams streams = application(args, args[1]);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    /** Runs the workload under other IDs, so that the measured run has compiled code. */
    private static void warmUp(String[] args) throws InterruptedException {
        long end = System.nanoTime() + WARM_UP.toNanos();
        while (System.nanoTime() < end) {
            try (KafkaStreams streams = application(args, "warm-up-" + System.nanoTime())) {
                streams.start();
                double before;
                do {
                    before = processed(streams);
                    Thread.sleep(1000);
                } while (System.nanoTime() < end && (before == 0 || processed(streams) > before));
            }
        }
    }

    private static double processed(KafkaStreams streams) {
        return streams.metrics().values().stream().filter(metric -> metric.metricName().name().equals("process-total"))
            .mapToDouble(metric -> (double) metric.metricValue()).sum();
    }

    /** Returns the seconds from the start of the first store's restoration to the end of the last one's. */
    private static double restore(String[] args) throws InterruptedException {
        var times = new ConcurrentLinkedDeque<Long>();
        try (KafkaStreams streams = application(args, args[1])) {
            streams.cleanUp();
            streams.setGlobalStateRestoreListener(new StateRestoreListener() {
                public void onRestoreStart(TopicPartition partition, String store, long from, long to) { times.add(System.nanoTime()); }
                public void onBatchRestored(TopicPartition partition, String store, long to, long count) {}
                public void onRestoreEnd(TopicPartition partition, String store, long count) { times.add(System.nanoTime()); }
            });
            streams.start();
            while (times.isEmpty() || streams.state() != KafkaStreams.State.RUNNING) Thread.sleep(20);
        }
        return (times.getLast() - times.getFirst()) / 1e9;
    }

    private static KafkaStreams application(String[] args, String id) {
        Properties all = new Properties();
        all.put("application.id", id);
        all.put("bootstrap.servers", args[2]);
        all.put("state.dir", args[3]);
        all.put("group.protocol", "streams");
        all.put("default.key.serde", Serdes.StringSerde.class.getName());
        all.put("default.value.serde", Serdes.StringSerde.class.getName());
        all.put("commit.interval.ms", "1000");
        all.put("statestore.cache.max.bytes", "0");
        all.put("enable.metrics.push", "false");
        var builder = new StreamsBuilder();
        build(args[0], builder, id + "-out");
        return new KafkaStreams(builder.build(), all);
    }

    private static void build(String workload, StreamsBuilder builder, String out) {
        switch (workload) {
            case "filter" -> builder.<String, String>stream("events").filter((key, value) -> !key.endsWith("0")).to(out);
            case "count" -> builder.<String, String>stream("events").groupByKey().count().toStream().to(out);
            case "windows" -> builder.<String, String>stream("events").groupByKey(Grouped.with(TEXT, TEXT))
                .windowedBy(TimeWindows.ofSizeWithNoGrace(seconds(10))).count().toStream().to(out);
            case "join" -> builder.<String, String>stream("events")
                .join(builder.<String, String>table("rows"), (event, row) -> (long) event.length() + row.length())
                .to(out, Produced.with(TEXT, LONG));
            case "q0" -> bids(builder).to(out, Produced.with(TEXT, json(Bid.class)));
            case "q1" -> bids(builder).mapValues(bid -> new Converted(bid.auction, bid.bidder, bid.price * 0.908, bid.made))
                .to(out, Produced.with(TEXT, json(Converted.class)));
            case "q2" -> bids(builder).filter((key, bid) -> bid.auction % 123 == 0).mapValues(bid -> new Price(bid.auction, bid.price))
                .to(out, Produced.with(TEXT, json(Price.class)));
            case "q3" -> auctions(builder).filter((key, auction) -> auction.category == 10).selectKey((key, auction) -> auction.seller)
                .join(builder.table("person", Consumed.with(TEXT, json(Person.class))), (auction, person) -> person,
                    Joined.with(TEXT, json(Auction.class), json(Person.class)))
                .filter((seller, person) -> List.of("OR", "ID", "CA").contains(person.state)).to(out, Produced.with(TEXT, json(Person.class)));
            case "q4" -> average(closings(builder), closing -> String.valueOf(closing.category), out);
            case "q5" -> bids(builder).groupByKey(Grouped.with(TEXT, json(Bid.class)))
                .windowedBy(TimeWindows.ofSizeWithNoGrace(seconds(10)).advanceBy(seconds(2))).count().toStream()
                .map((auction, count) -> KeyValue.pair(String.valueOf(auction.window().start()), count))
                .groupByKey(Grouped.with(TEXT, LONG)).reduce(Math::max).toStream().to(out);
            case "q6" -> average(closings(builder), closing -> closing.seller, out);
            case "q7" -> bids(builder).map((key, bid) -> KeyValue.pair(bid.channel, bid.price)).groupByKey(Grouped.with(TEXT, LONG))
                .windowedBy(TimeWindows.ofSizeWithNoGrace(seconds(10))).reduce(Math::max).toStream().to(out);
            case "q8" -> builder.stream("person", Consumed.with(TEXT, json(Person.class)))
                .join(auctions(builder).selectKey((key, auction) -> auction.seller), (person, auction) -> person.name + " " + auction.item,
                    JoinWindows.ofTimeDifferenceWithNoGrace(seconds(10)), StreamJoined.with(TEXT, json(Person.class), json(Auction.class)))
                .to(out, Produced.with(TEXT, TEXT));
            default -> throw new IllegalArgumentException(workload);
        }
    }

    /** The highest bid of each auction within its time. */
    private static KTable<String, Closing> closings(StreamsBuilder builder) {
        return bids(builder).join(builder.table("auction", Consumed.with(TEXT, json(Auction.class))),
                (bid, auction) -> new Closing(auction.category, auction.seller, bid.price, auction.opened <= bid.made && bid.made <= auction.expires),
                Joined.with(TEXT, json(Bid.class), json(Auction.class)))
            .filter((key, closing) -> closing.is_valid).groupByKey(Grouped.with(TEXT, json(Closing.class)))
            .reduce((one, other) -> other.price > one.price ? other : one, Materialized.with(TEXT, json(Closing.class)));
    }

    /** The average of the highest bids, in groups. */
    private static void average(KTable<String, Closing> closings, Function<Closing, String> group, String out) {
        closings.groupBy((key, closing) -> KeyValue.pair(group.apply(closing), closing.price), Grouped.with(TEXT, LONG))
            .aggregate(() -> new Average(0, 0), (key, price, all) -> new Average(all.sum + price, all.count + 1),
                (key, price, all) -> new Average(all.sum - price, all.count - 1), Materialized.with(TEXT, json(Average.class)))
            .mapValues(all -> (double) all.sum / Math.max(all.count, 1)).toStream().to(out, Produced.with(TEXT, Serdes.Double()));
    }

    private static KStream<String, Bid> bids(StreamsBuilder builder) {
        return builder.stream("bid", Consumed.with(TEXT, json(Bid.class)));
    }

    private static KStream<String, Auction> auctions(StreamsBuilder builder) {
        return builder.stream("auction", Consumed.with(TEXT, json(Auction.class)));
    }

    private static Duration seconds(long seconds) {
        return Duration.ofSeconds(seconds);
    }

    private static <T> Serde<T> json(Class<T> type) {
        ObjectReader reader = JSON.readerFor(type);
        ObjectWriter writer = JSON.writerFor(type);
        return Serdes.serdeFrom((topic, data) -> {
            try {
                return data == null ? null : writer.writeValueAsBytes(data);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }, (topic, bytes) -> {
            try {
                return bytes == null ? null : reader.readValue(bytes);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        });
    }
}
