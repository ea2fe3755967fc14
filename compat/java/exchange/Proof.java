import java.io.BufferedWriter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * The Java client's part of {@code cargo xtask chaos --into FILE}: two members of a share group read what librdkafka's producers write
 * (../../python/chaos.py), and an idempotent producer writes to partitions whose replicas move all the while. The history has one line
 * for each event, as ../../../crates/testkit/src/clients/operations.rs describes.
 */
final class Proof {
    static final String MOVED = "moved";
    private static final String NUMBERS = "numbers";
    private static final String GROUP = "workers";
    private static final int PARTITIONS = 3;
    private static final int PRODUCER = 100;
    private static final long MOVE_MS = 4_000;
    /** Time that a member needs for its records. Without it, each record is a request, and the machine is busy with these. */
    private static final long WORK_MS = 100;

    private static final Queue<Exception> errors = new ConcurrentLinkedQueue<>();
    private static final Set<String> delivered = ConcurrentHashMap.newKeySet();
    private static final List<Thread> threads = new ArrayList<>();
    private static BufferedWriter history;
    private static volatile boolean writes = true;
    private static volatile boolean reads = true;

    private Proof() {}

    static String start(String file) throws Exception {
        history = Files.newBufferedWriter(Path.of(file));
        // Two replicas, so that each move changes the brokers. A single one in sync goes on.
        var topic = new NewTopic(MOVED, PARTITIONS, (short) 2).configs(Map.of("min.insync.replicas", "1"));
        Clients.get(Clients.admin.createTopics(List.of(topic)).all());
        Clients.awaitLeaders(MOVED, PARTITIONS);
        var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
        Clients.get(Clients.admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, GROUP), List.of(earliest))).all());
        add("producer " + PRODUCER + " idempotent");
        add("group " + GROUP + " " + NUMBERS);
        for (Work work : List.<Work>of(Proof::produce, Proof::move, Proof::share, Proof::share)) {
            Thread thread = new Thread(() -> {
                try {
                    work.run();
                } catch (Exception e) {
                    e.printStackTrace();
                    errors.add(e);
                }
            });
            thread.setDaemon(true);
            thread.start();
            threads.add(thread);
        }
        return "";
    }

    private interface Work {
        void run() throws Exception;
    }

    private static synchronized void add(String line) throws IOException {
        history.write(line);
        history.write('\n');
    }

    private static long nowUs() {
        return System.nanoTime() / 1000;
    }

    private static void produce() throws Exception {
        try (var producer = Clients.producer(Map.of("acks", "all", "linger.ms", "1"))) {
            for (long n = 0; writes; n++) {
                String value = PRODUCER + "#" + n;
                int partition = (int) (n % PARTITIONS);
                add("sent " + nowUs() + " " + value + " " + MOVED + " " + partition + " -");
                producer.send(new ProducerRecord<>(MOVED, partition, null, value.getBytes()), (metadata, error) -> {
                    try {
                        if (error == null) add("acked " + nowUs() + " " + value + " " + metadata.offset());
                    } catch (IOException e) {
                        errors.add(e);
                    }
                });
                Thread.sleep(20);
            }
        }
    }

    /** Moves the replicas of one partition after the other to other brokers. */
    private static void move() throws Exception {
        Random random = new Random(1);
        while (writes) {
            List<Integer> brokers = new ArrayList<>(List.of(1, 2, 3));
            Collections.shuffle(brokers, random);
            var target = Optional.of(new NewPartitionReassignment(brokers.subList(0, 2)));
            try {
                Clients.get(Clients.admin.alterPartitionReassignments(Map.of(new TopicPartition(MOVED, random.nextInt(PARTITIONS)), target)).all());
            } catch (Exception e) {
                System.err.println("no move: " + e);
            }
            Thread.sleep(MOVE_MS);
        }
    }

    /**
     * Replaces a member whose client has failed. The client of 4.4 refuses the next poll after one that had the same record twice: from a
     * former leader whose response was late, and from the next one.
     */
    private static void share() throws Exception {
        while (reads) {
            try {
                acceptAll();
            } catch (IllegalStateException e) {
                if (!String.valueOf(e.getMessage()).startsWith("All records must be acknowledged")) throw e;
                System.err.println("the member begins again: " + e);
            }
        }
    }

    /** A member of the share group, which accepts each record. */
    private static void acceptAll() throws Exception {
        var own = Map.of("group.id", GROUP, "share.acknowledgement.mode", "explicit", "max.poll.records", "200");
        try (var consumer = new KafkaShareConsumer<>(Clients.properties(own), new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(NUMBERS));
            while (reads) {
                List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
                for (var r : consumer.poll(Duration.ofMillis(200))) {
                    add("shared " + nowUs() + " " + place(r));
                    consumer.acknowledge(r, AcknowledgeType.ACCEPT);
                    records.add(r);
                    delivered.add(r.partition() + "/" + r.offset());
                }
                if (records.isEmpty()) continue;
                Thread.sleep(WORK_MS);
                Map<TopicIdPartition, ?> results = consumer.commitSync();
                Set<Integer> stored = ConcurrentHashMap.newKeySet();
                results.forEach((partition, error) -> {
                    if (error instanceof Optional<?> none && none.isEmpty()) stored.add(partition.partition());
                });
                for (var r : records) {
                    if (stored.contains(r.partition())) add("accepted " + nowUs() + " " + place(r));
                }
            }
        }
    }

    private static String place(ConsumerRecord<?, ?> r) {
        return GROUP + " " + r.topic() + " " + r.partition() + " " + r.offset() + " " + r.deliveryCount().orElse((short) 0);
    }

    /** Ends the producer, so that its topic can be read to the end. */
    static String written() throws Exception {
        writes = false;
        for (Thread thread : threads.subList(0, 2)) thread.join(Clients.PATIENCE_MS);
        if (!errors.isEmpty()) throw errors.peek();
        return "";
    }

    /** Whether the brokers have stored an acknowledgement of each record. A member may have lost the response to it. */
    private static boolean hasNoLag() throws Exception {
        var listed = Clients.admin.listShareGroupOffsets(Map.of(GROUP, new ListShareGroupOffsetsSpec()));
        var partitions = Clients.get(listed.partitionsToOffsetInfo(GROUP)).values();
        return !partitions.isEmpty() && partitions.stream().allMatch(at -> at != null && at.lag().equals(Optional.of(0L)));
    }

    /** Waits until the share group has got and accepted all records, and ends it. */
    static String end() throws Exception {
        long total = 0;
        int partitions = Clients.get(Clients.admin.describeTopics(List.of(NUMBERS)).allTopicNames()).get(NUMBERS).partitions().size();
        for (int p = 0; p < partitions; p++) {
            var at = Clients.partition(NUMBERS, p);
            total += Clients.get(Clients.admin.listOffsets(Map.of(at, OffsetSpec.latest())).all()).get(at).offset();
        }
        long all = total;
        try {
            Clients.until("the share group has all records", () -> !errors.isEmpty() || delivered.size() >= all);
            Clients.until("the share group has no lag", () -> !errors.isEmpty() || hasNoLag());
        } finally {
            reads = false;
            for (Thread thread : threads) thread.join(Clients.PATIENCE_MS);
            synchronized (Proof.class) {
                history.close();
            }
        }
        if (!errors.isEmpty()) throw errors.peek();
        return delivered.size() + " records accepted";
    }
}
