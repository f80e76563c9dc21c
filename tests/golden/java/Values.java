import java.nio.ByteBuffer;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.protocol.types.BoundField;
import org.apache.kafka.common.protocol.types.RawTaggedField;
import org.apache.kafka.common.protocol.types.Schema;
import org.apache.kafka.common.protocol.types.Struct;
import org.apache.kafka.common.protocol.types.TaggedFields;
import org.apache.kafka.common.protocol.types.Type;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;

/** Seeded values for Kafka's schemas. A change in the order of the random draws changes the recordings. */
final class Values {
    /** ../README.md explains the kinds. */
    enum Kind { EMPTY, NULL, SMALL, TAGS, EDGE, RAND }

    static final long TIMESTAMP_MS = 1_700_000_000_000L;

    private static final String[] WORDS = {
        "t", "topic-1", "my.topic_2", "group", "client-id", "consumer-1-0b3c", "range", "__consumer_offsets",
        "ünïcødé-ключ", "日本語", "a b", "x".repeat(100),
    };
    private static final int SHORT_WORDS = 5;
    private static final int ONE_BYTE_LENGTH_MAX = 126; // a larger compact length takes two bytes
    private static final int SCALARS_MAX = 400; // after so many values, an array has at most one element
    private static final Compression[] CODECS = {
        Compression.NONE, Compression.gzip().build(), Compression.snappy().build(),
        Compression.lz4().build(), Compression.zstd().build(),
    };

    private final Kind kind;
    private final Random random;
    private int scalars;

    Values(Kind kind, long seed) {
        this.kind = kind;
        this.random = new Random(seed);
    }

    byte[] encoded(Schema schema) {
        Object struct = value(schema, 0);
        ByteBuffer buffer = ByteBuffer.allocate(schema.sizeOf(struct));
        schema.write(buffer, struct);
        return buffer.array();
    }

    MemoryRecords batch() {
        if (kind == Kind.EMPTY) return MemoryRecords.EMPTY;

        SimpleRecord[] records = new SimpleRecord[1 + random.nextInt(3)];
        long timestamp = TIMESTAMP_MS + random.nextInt(100_000);
        for (int i = 0; i < records.length; i++) {
            byte[] key = oneIn(3) ? null : bytes();
            byte[] value = oneIn(4) ? null : bytes();
            records[i] = new SimpleRecord(timestamp + i, key, value, headers());
        }

        Compression codec = CODECS[random.nextInt(kind == Kind.SMALL ? 1 : CODECS.length)];
        return switch (random.nextInt(3)) {
            case 0 -> producerBatch(true, codec, records);
            case 1 -> producerBatch(false, codec, records);
            default -> MemoryRecords.withRecords(random.nextInt(1000), codec, records);
        };
    }

    private MemoryRecords producerBatch(boolean isTransactional, Compression codec, SimpleRecord[] records) {
        long id = 1000 + random.nextInt(100);
        short epoch = (short) random.nextInt(5);
        int sequence = random.nextInt(50);
        return isTransactional
            ? MemoryRecords.withTransactionalRecords(codec, id, epoch, sequence, records)
            : MemoryRecords.withIdempotentRecords(codec, id, epoch, sequence, records);
    }

    private Header[] headers() {
        if (random.nextBoolean()) return new Header[0];
        return new Header[] {new RecordHeader("h", bytes()), new RecordHeader("n", (byte[]) null)};
    }

    private Object value(Type type, int depth) {
        if (type instanceof TaggedFields tagged) return tags(tagged, depth);
        if (type.isNullable() && isNull()) return null;
        if (type.isArray()) return array(type.arrayElementType().orElseThrow(), depth);

        if (type instanceof Schema schema) {
            Struct struct = new Struct(schema);
            for (BoundField field : schema.fields()) struct.set(field, value(field.def.type, depth + 1));
            return struct;
        }

        scalars++;
        return scalar(type);
    }

    private boolean isNull() {
        return kind == Kind.NULL || ((kind == Kind.EDGE || kind == Kind.RAND) && oneIn(4));
    }

    private Map<Integer, Object> tags(TaggedFields known, int depth) {
        Map<Integer, Object> tags = new TreeMap<>();
        if (kind == Kind.EMPTY || kind == Kind.NULL) return tags;

        known.fields().forEach((tag, field) -> {
            if (kind == Kind.TAGS || random.nextBoolean()) tags.put(tag, value(field.type, depth + 1));
        });

        if (kind == Kind.TAGS || (kind == Kind.RAND && oneIn(4))) {
            int[] unknown = {50 + random.nextInt(50), 130 + random.nextInt(900), 20_000}; // 1 to 3 bytes
            for (int tag : unknown) {
                if (depth <= 2 && (tag == unknown[0] || random.nextBoolean())) {
                    tags.put(tag, new RawTaggedField(tag, bytes(random.nextInt(6))));
                }
            }
        }
        return tags;
    }

    private Object[] array(Type element, int depth) {
        int count = switch (kind) {
            case EMPTY -> 0;
            case EDGE -> 2;
            case RAND -> random.nextInt(depth > 4 ? 2 : 3);
            default -> 1;
        };

        Object[] items = new Object[scalars > SCALARS_MAX ? Math.min(count, 1) : count];
        for (int i = 0; i < items.length; i++) items[i] = value(element, depth + 1);
        return items;
    }

    private Object scalar(Type type) {
        return switch (type.toString().replaceAll("COMPACT_|NULLABLE_", "")) {
            case "BOOLEAN" -> kind != Kind.EMPTY && random.nextBoolean();
            case "INT8" -> (byte) integer(Byte.MIN_VALUE, Byte.MAX_VALUE);
            case "INT16" -> (short) integer(Short.MIN_VALUE, Short.MAX_VALUE);
            case "UINT16" -> (int) integer(0, 0xffff);
            case "INT32" -> (int) integer(Integer.MIN_VALUE, Integer.MAX_VALUE);
            case "UINT32" -> integer(0, 0xffffffffL);
            case "INT64" -> integer(Long.MIN_VALUE, Long.MAX_VALUE);
            case "FLOAT64" -> real();
            case "UUID" -> uuid();
            case "STRING" -> string();
            case "BYTES" -> ByteBuffer.wrap(bytes());
            case "RECORDS" -> batch();
            default -> throw new IllegalArgumentException("no values for the type " + type);
        };
    }

    private long integer(long min, long max) {
        return switch (kind) {
            case EMPTY -> 0;
            case EDGE -> Math.max(min, new long[] {min, max, -1, 0, 1}[random.nextInt(5)]);
            case RAND -> {
                if (oneIn(4)) yield Math.max(min, -1);
                long bits = random.nextLong();
                yield min == Long.MIN_VALUE ? bits : min + Math.floorMod(bits, max - min);
            }
            default -> random.nextInt(100);
        };
    }

    private double real() {
        return switch (kind) {
            case EMPTY -> 0;
            case EDGE -> random.nextBoolean() ? Double.MAX_VALUE : -0.5;
            default -> random.nextInt(1000) / 4.0;
        };
    }

    private Uuid uuid() {
        if (kind == Kind.EMPTY) return Uuid.ZERO_UUID;
        if (kind == Kind.EDGE && random.nextBoolean()) return Uuid.ONE_UUID;
        return new Uuid(random.nextLong(), random.nextLong());
    }

    private String string() {
        return switch (kind) {
            case EMPTY -> "";
            case EDGE -> {
                if (oneIn(3)) yield "";
                yield "e".repeat(ONE_BYTE_LENGTH_MAX + random.nextInt(5)) + (random.nextBoolean() ? "é" : "");
            }
            case RAND -> WORDS[random.nextInt(WORDS.length)];
            default -> WORDS[random.nextInt(SHORT_WORDS)];
        };
    }

    private byte[] bytes() {
        return switch (kind) {
            case EMPTY -> new byte[0];
            case EDGE -> bytes(ONE_BYTE_LENGTH_MAX + random.nextInt(4));
            default -> bytes(random.nextInt(9));
        };
    }

    private byte[] bytes(int length) {
        byte[] bytes = new byte[length];
        random.nextBytes(bytes);
        return bytes;
    }

    private boolean oneIn(int cases) {
        return random.nextInt(cases) == 0;
    }
}
