package kafkatests;

import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.function.LongSupplier;
import org.apache.kafka.common.metadata.BeginTransactionRecord;
import org.apache.kafka.common.metadata.EndTransactionRecord;
import org.apache.kafka.common.metadata.PartitionChangeRecord;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.metadata.MetadataRecordSerde;

/** Replays a node's copy of the metadata log with Kafka's classes. */
final class MetadataLog {
    private final File dir;
    private volatile MetadataImage image = MetadataImage.EMPTY;
    private long uncleanElections;

    MetadataLog(String logDir) {
        dir = new File(logDir, "__cluster_metadata-0");
    }

    MetadataImage image() {
        return image;
    }

    synchronized long uncleanElections() {
        return uncleanElections;
    }

    /** A record is in the file before the node acts on it, so the replay ends at the offset that the node reports. */
    synchronized void catchUp(LongSupplier lastAppliedOffset) throws IOException {
        List<RecordBatch> batches = batches(dir);
        batches.removeIf(batch -> batch.lastOffset() <= image.offset() || batch.isControlBatch());
        if (!batches.isEmpty()) {
            long applied = lastAppliedOffset.getAsLong();
            batches.stream().filter(batch -> batch.lastOffset() <= applied).forEach(this::replay);
        }
    }

    private void replay(RecordBatch batch) {
        var delta = new MetadataDelta.Builder().setImage(image).build();
        for (var record : batch) {
            var bytes = new ByteBufferAccessor(record.value());
            var message = MetadataRecordSerde.INSTANCE.read(bytes, record.valueSize()).message();
            if (message instanceof PartitionChangeRecord change
                    && change.leaderRecoveryState() == LeaderRecoveryState.RECOVERING.value()) {
                uncleanElections++;
            }
            if (!(message instanceof BeginTransactionRecord || message instanceof EndTransactionRecord)) {
                delta.replay(message);
            }
        }
        image = delta.apply(new MetadataProvenance(batch.lastOffset(), batch.partitionLeaderEpoch(), 0, true));
    }

    /** The complete batches in the directory of any partition. */
    static List<RecordBatch> batches(File partition) throws IOException {
        var batches = new ArrayList<RecordBatch>();
        File[] segments = partition.listFiles((parent, name) -> name.endsWith(".log"));
        if (segments != null) {
            Arrays.sort(segments);
            for (File segment : segments) {
                var bytes = ByteBuffer.wrap(Files.readAllBytes(segment.toPath()));
                MemoryRecords.readableRecords(bytes).batches().forEach(batches::add);
            }
        }
        return batches;
    }
}
