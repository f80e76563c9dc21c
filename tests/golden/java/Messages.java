import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.ByteBuffer;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.Locale;
import java.util.Set;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.message.RequestHeaderData;
import org.apache.kafka.common.message.ResponseHeaderData;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.protocol.types.Schema;

/** Messages KEY:VERSION...: prints the rows of kafka.jsonl.gz for these API versions and for all headers. */
final class Messages {
    private static final Values.Kind[] SAMPLES = {
        Values.Kind.EMPTY, Values.Kind.NULL, Values.Kind.SMALL, Values.Kind.TAGS, Values.Kind.EDGE,
        Values.Kind.RAND, Values.Kind.RAND,
    };

    /** One version of one message. A header has no api. */
    private record Subject(ApiMessageType api, String dir, Class<? extends Message> type, short version) {
        String name() {
            return api == null ? type.getSimpleName() : api.name;
        }

        ObjectNode newRow(Values.Kind kind) {
            ObjectNode row = JsonNodeFactory.instance.objectNode().put("api", name());
            if (api != null) row.put("key", api.apiKey());
            row.put("version", version).put("dir", dir).put("kind", kind.name().toLowerCase(Locale.ROOT));
            if (api == null) return row;

            if (version > api.highestSupportedVersion(false)) row.put("unstable", true);
            return row.put("headerVersion",
                dir.equals("req") ? api.requestHeaderVersion(version) : api.responseHeaderVersion(version));
        }

        Message decode(byte[] bytes) throws ReflectiveOperationException {
            Message message = type.getConstructor().newInstance();
            ByteBufferAccessor input = new ByteBufferAccessor(ByteBuffer.wrap(bytes));
            message.read(input, version);
            if (input.remaining() > 0) throw new IllegalStateException("bytes are left after " + message);
            return message;
        }

        String toHex(Message message) {
            ObjectSerializationCache cache = new ObjectSerializationCache();
            ByteBuffer buffer = ByteBuffer.allocate(message.size(cache, version));
            message.write(new ByteBufferAccessor(buffer), cache, version);
            return HexFormat.of().formatHex(buffer.array());
        }

        JsonNode toJson(Message message) throws ReflectiveOperationException {
            return (JsonNode) converter().getMethod("write", type, short.class).invoke(null, message, version);
        }

        Message fromJson(JsonNode json) throws ReflectiveOperationException {
            var read = converter().getMethod("read", JsonNode.class, short.class);
            return (Message) read.invoke(null, json, version);
        }

        private Class<?> converter() throws ClassNotFoundException {
            return Class.forName(type.getName() + "JsonConverter");
        }
    }

    /** Each sample has its own seed, so a new API or version changes no other row. */
    private static void printSamples(Subject subject) throws ReflectiveOperationException {
        Schema[] schemas = (Schema[]) subject.type().getField("SCHEMAS").get(null);
        Set<String> printed = new HashSet<>();

        for (int i = 0; i < SAMPLES.length; i++) {
            String seed = subject.name() + "/" + subject.version() + "/" + subject.dir() + "/" + i;
            byte[] bytes = new Values(SAMPLES[i], seed.hashCode() * 31L + 7).encoded(schemas[subject.version()]);
            Message message = subject.decode(bytes);
            String canonical = subject.toHex(message);
            if (!printed.add(canonical)) continue;

            ObjectNode row = subject.newRow(SAMPLES[i]).put("hex", canonical);
            String generated = HexFormat.of().formatHex(bytes);
            if (!generated.equals(canonical)) row.put("alt", generated);

            JsonNode json = subject.toJson(message);
            if (!subject.toHex(subject.fromJson(json)).equals(canonical)) row.put("unknownTags", true);
            row.set("json", json);
            System.out.println(row);
        }
    }

    public static void main(String[] arguments) throws ReflectiveOperationException {
        for (String argument : arguments) {
            String[] numbers = argument.split(":");
            ApiMessageType api = ApiMessageType.fromApiKey(Short.parseShort(numbers[0]));
            short version = Short.parseShort(numbers[1]);

            printSamples(new Subject(api, "req", api.newRequest().getClass(), version));
            printSamples(new Subject(api, "resp", api.newResponse().getClass(), version));
        }

        for (Message header : new Message[] {new RequestHeaderData(), new ResponseHeaderData()}) {
            for (short v = header.lowestSupportedVersion(); v <= header.highestSupportedVersion(); v++) {
                printSamples(new Subject(null, "data", header.getClass(), v));
            }
        }
    }
}
