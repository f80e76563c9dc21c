import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.record.internal.ControlRecordType;
import org.apache.kafka.common.record.internal.EndTransactionMarker;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.common.utils.Utils;

/** Prints the rows of records.jsonl.gz: two control batches, then batches of random records. */
final class Batches {
    private static final int COUNT = 60;
    private static final Values.Kind[] KINDS = {Values.Kind.SMALL, Values.Kind.RAND, Values.Kind.EDGE};

    private static String hex(ByteBuffer bytes) {
        return bytes == null ? null : HexFormat.of().formatHex(Utils.toArray(bytes));
    }

    private static MemoryRecords marker(long offset, ControlRecordType type) {
        int leaderEpoch = 3;
        long producerId = 1000;
        short producerEpoch = 1;
        int coordinatorEpoch = 5;
        return MemoryRecords.withEndTransactionMarker(offset, Values.TIMESTAMP_MS, leaderEpoch, producerId,
            producerEpoch, new EndTransactionMarker(type, coordinatorEpoch));
    }

    private static void print(MemoryRecords encoded) {
        RecordBatch batch = encoded.batches().iterator().next();
        ObjectNode row = JsonNodeFactory.instance.objectNode()
            .put("hex", hex(encoded.buffer()))
            .put("baseOffset", batch.baseOffset())
            .put("lastOffset", batch.lastOffset())
            .put("magic", batch.magic())
            .put("compression", batch.compressionType().name)
            .put("timestampType", batch.timestampType().name)
            .put("maxTimestamp", batch.maxTimestamp())
            .put("producerId", batch.producerId())
            .put("producerEpoch", batch.producerEpoch())
            .put("baseSequence", batch.baseSequence())
            .put("partitionLeaderEpoch", batch.partitionLeaderEpoch())
            .put("isTransactional", batch.isTransactional())
            .put("isControl", batch.isControlBatch())
            .put("crc", batch.checksum())
            .put("sizeInBytes", batch.sizeInBytes());

        ArrayNode records = row.putArray("records");
        for (var record : batch) {
            ArrayNode headers = records.addObject()
                .put("offset", record.offset())
                .put("timestamp", record.timestamp())
                .put("key", hex(record.key()))
                .put("value", hex(record.value()))
                .putArray("headers");
            for (Header header : record.headers()) {
                headers.addObject().put("key", header.key()).put("value", hex(Utils.wrapNullable(header.value())));
            }
        }
        System.out.println(row);
    }

    public static void main(String[] arguments) {
        print(marker(17, ControlRecordType.COMMIT));
        print(marker(18, ControlRecordType.ABORT));
        for (int i = 2; i < COUNT; i++) print(new Values(KINDS[i % KINDS.length], i * 7919L + 3).batch());
    }
}
