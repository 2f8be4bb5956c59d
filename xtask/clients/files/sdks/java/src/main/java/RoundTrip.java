import com.amazonaws.HttpMethod;
import com.amazonaws.client.builder.AwsClientBuilder.EndpointConfiguration;
import com.amazonaws.services.s3.AmazonS3;
import com.amazonaws.services.s3.AmazonS3ClientBuilder;
import java.io.DataInputStream;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Date;
import java.util.List;
import java.util.Map;
import org.apache.iceberg.PartitionSpec;
import org.apache.iceberg.Schema;
import org.apache.iceberg.TableMetadata;
import org.apache.iceberg.TableMetadataParser;
import org.apache.iceberg.aws.s3.S3FileIO;
import org.apache.iceberg.types.Types;
import software.amazon.awssdk.core.async.AsyncResponseTransformer;
import software.amazon.awssdk.services.s3.S3AsyncClient;
import software.amazon.awssdk.services.s3.S3Client;
import software.amazon.awssdk.services.s3.model.S3Object;
import software.amazon.awssdk.services.s3.presigner.S3Presigner;

/** The round trip of official_sdks.py with one of Java's clients. CLIENT BUCKET FOLDER */
public class RoundTrip {
    static final String ENDPOINT = System.getenv("AWS_ENDPOINT_URL");
    static final Duration LIFETIME = Duration.ofMinutes(10);
    static String bucket;

    interface Client {
        void upload(String key, Path file) throws Exception;

        List<String> list(String prefix);

        void copy(String from, String to) throws Exception;

        byte[] download(String key) throws Exception;

        /** The second to the fourth byte. */
        byte[] range(String key) throws Exception;

        default URL presign(HttpMethod method, String key) {
            try (S3Presigner signer = S3Presigner.create()) {
                return method == HttpMethod.GET
                    ? signer.presignGetObject(url -> url.signatureDuration(LIFETIME)
                        .getObjectRequest(get -> get.bucket(bucket).key(key))).url()
                    : signer.presignPutObject(url -> url.signatureDuration(LIFETIME)
                        .putObjectRequest(put -> put.bucket(bucket).key(key))).url();
            }
        }
    }

    public static void main(String[] arguments) {
        try {
            bucket = arguments[1];
            run(client(arguments[0]), Path.of(arguments[2]));
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    static Client client(String name) {
        return switch (name) {
            case "blocking" -> new Blocking(S3Client.create());
            case "asynchronous" -> new Asynchronous(S3AsyncClient.create());
            case "crt" -> new Asynchronous(S3AsyncClient.crtCreate());
            case "first" -> new FirstVersion(AmazonS3ClientBuilder.standard()
                .withEndpointConfiguration(
                    new EndpointConfiguration(ENDPOINT, System.getenv("AWS_REGION")))
                .build());
            case "iceberg" -> Iceberg.withTable();
            default -> throw new IllegalArgumentException(name);
        };
    }

    static void run(Client client, Path folder) throws Exception {
        List<String> keys = new ArrayList<>();
        for (Path file : Files.list(folder).sorted().toList()) {
            String key = "up/" + file.getFileName(), copy = "copy/" + file.getFileName();
            keys.add(key);
            client.upload(key, file);
            client.copy(key, copy);
            require(Arrays.equals(client.download(copy), Files.readAllBytes(file)), copy);
        }
        require(client.list("up/").equals(keys), "the listing");
        byte[] small = Files.readAllBytes(folder.resolve("small"));
        require(Arrays.equals(client.range("up/small"), Arrays.copyOfRange(small, 1, 4)), "a range");
        var put = (HttpURLConnection) client.presign(HttpMethod.PUT, "presigned").openConnection();
        put.setRequestMethod("PUT");
        put.setDoOutput(true);
        put.getOutputStream().write(small);
        require(put.getResponseCode() == 200, "the presigned upload");
        InputStream got = client.presign(HttpMethod.GET, "presigned").openStream();
        require(Arrays.equals(got.readAllBytes(), small), "the presigned download");
    }

    static void require(boolean holds, String what) {
        if (!holds) {
            throw new AssertionError(what + " is wrong");
        }
    }

    record Blocking(S3Client s3) implements Client {
        public void upload(String key, Path file) {
            s3.putObject(put -> put.bucket(bucket).key(key), file);
        }

        public List<String> list(String prefix) {
            var page = s3.listObjectsV2(list -> list.bucket(bucket).prefix(prefix));
            return page.contents().stream().map(S3Object::key).toList();
        }

        public void copy(String from, String to) {
            s3.copyObject(copy -> copy.sourceBucket(bucket).sourceKey(from)
                .destinationBucket(bucket).destinationKey(to));
        }

        public byte[] download(String key) {
            return s3.getObjectAsBytes(get -> get.bucket(bucket).key(key)).asByteArray();
        }

        public byte[] range(String key) {
            return s3.getObjectAsBytes(get -> get.bucket(bucket).key(key).range("bytes=1-3"))
                .asByteArray();
        }
    }

    record Asynchronous(S3AsyncClient s3) implements Client {
        public void upload(String key, Path file) {
            s3.putObject(put -> put.bucket(bucket).key(key), file).join();
        }

        public List<String> list(String prefix) {
            var page = s3.listObjectsV2(list -> list.bucket(bucket).prefix(prefix)).join();
            return page.contents().stream().map(S3Object::key).toList();
        }

        public void copy(String from, String to) {
            s3.copyObject(copy -> copy.sourceBucket(bucket).sourceKey(from)
                .destinationBucket(bucket).destinationKey(to)).join();
        }

        public byte[] download(String key) {
            return get(key, null);
        }

        public byte[] range(String key) {
            return get(key, "bytes=1-3");
        }

        byte[] get(String key, String range) {
            return s3.getObject(get -> get.bucket(bucket).key(key).range(range),
                AsyncResponseTransformer.toBytes()).join().asByteArray();
        }
    }

    record FirstVersion(AmazonS3 s3) implements Client {
        public void upload(String key, Path file) {
            s3.putObject(bucket, key, file.toFile());
        }

        public List<String> list(String prefix) {
            var objects = s3.listObjectsV2(bucket, prefix).getObjectSummaries();
            return objects.stream().map(object -> object.getKey()).toList();
        }

        /** With the metadata that it has read, whose names it compares by their case. */
        public void copy(String from, String to) {
            s3.copyObject(
                new com.amazonaws.services.s3.model.CopyObjectRequest(bucket, from, bucket, to)
                    .withNewObjectMetadata(s3.getObjectMetadata(bucket, from)));
        }

        public byte[] download(String key) throws Exception {
            return s3.getObject(bucket, key).getObjectContent().readAllBytes();
        }

        public byte[] range(String key) throws Exception {
            var get = new com.amazonaws.services.s3.model.GetObjectRequest(bucket, key);
            return s3.getObject(get.withRange(1, 3)).getObjectContent().readAllBytes();
        }

        public URL presign(HttpMethod method, String key) {
            Date end = Date.from(Instant.now().plus(LIFETIME));
            return s3.generatePresignedUrl(bucket, key, end, method);
        }
    }

    /** S3FileIO has no call that copies or presigns, so it uses streams and its SDK for these. */
    record Iceberg(S3FileIO io) implements Client {
        /** Reads back the metadata of a new table, as each commit does. */
        static Iceberg withTable() {
            S3FileIO io = new S3FileIO();
            io.initialize(Map.of("s3.endpoint", ENDPOINT));
            Schema schema = new Schema(Types.NestedField.required(1, "n", Types.LongType.get()));
            TableMetadata table = TableMetadata.newTableMetadata(
                schema, PartitionSpec.unpartitioned(), at("table"), Map.of());
            String file = at("table/metadata/v1.metadata.json");
            TableMetadataParser.write(table, io.newOutputFile(file));
            require(TableMetadataParser.read(io, file).uuid().equals(table.uuid()), "the table");
            io.deletePrefix(at("table/"));
            return new Iceberg(io);
        }

        static String at(String key) {
            return "s3://" + bucket + "/" + key;
        }

        public void upload(String key, Path file) throws Exception {
            write(key, Files.readAllBytes(file));
        }

        void write(String key, byte[] bytes) throws Exception {
            try (OutputStream stream = io.newOutputFile(at(key)).create()) {
                stream.write(bytes);
            }
        }

        public List<String> list(String prefix) {
            List<String> keys = new ArrayList<>();
            io.listPrefix(at(prefix)).forEach(file -> keys.add(file.location().replace(at(""), "")));
            return keys;
        }

        public void copy(String from, String to) throws Exception {
            write(to, download(from));
        }

        public byte[] download(String key) throws Exception {
            var file = io.newInputFile(at(key));
            // Any read of an empty file asks for a range, which S3 rejects too.
            byte[] bytes = new byte[(int) file.getLength()];
            try (var stream = new DataInputStream(file.newStream())) {
                stream.readFully(bytes);
            }
            return bytes;
        }

        public byte[] range(String key) throws Exception {
            try (var stream = io.newInputFile(at(key)).newStream()) {
                stream.seek(1);
                return stream.readNBytes(3);
            }
        }
    }
}
