import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Utils;

/**
 * Writes the input and reads the committed results of both sides, so that they get the same batches and the same check.
 * Each line of stdin is a command of sides.ts, and gets one line in response. WindowsDriver PARTITIONS
 */
public class WindowsDriver {
  static final String value = "x".repeat(100);
  static int partitions;
  static KafkaConsumer<String, String> results;
  /** The latest count of each key and window, and their sum. */
  static final Map<String, Long> counts = new HashMap<>();
  static long sum;

  public static void main(String[] args) throws Exception {
    partitions = Integer.parseInt(args[0]);
    var commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = commands.readLine()) != null; ) {
      var words = line.split(" ");
      var numbers = Arrays.stream(words).skip(3).mapToLong(Long::parseLong).toArray();
      switch (words[0]) {
        case "create" -> create(words[1], words[2]);
        case "write" -> write(words[1], words[2], numbers[0], numbers[1], numbers[2], numbers[3]);
        case "touch" -> touch(words[1], words[2], numbers[0]);
        case "follow" -> follow(words[1], words[2]);
        case "await" -> await(words[2], numbers[0]);
        default -> throw new IllegalArgumentException(line);
      }
      System.out.println("{\"windows\":" + counts.size() + ",\"sum\":" + sum + "}");
    }
  }

  static void create(String bootstrap, String topic) throws Exception {
    try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
      admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1))).all().get();
    }
  }

  static KafkaProducer<String, String> producer(String bootstrap) {
    // A new topic rejects the first batch, and Kafka then rejects those that were sent after it.
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "max.in.flight.requests.per.connection", 1);
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  /** The records' times are spread evenly. Each run of `keys` records has all keys, in a scattered order. */
  static void write(String bootstrap, String topic, long records, long keys, long fromMs, long spanMs) {
    try (var producer = producer(bootstrap)) {
      for (long i = 0; i < records; i++) {
        var key = "key-" + i * 2_147_483_647L % keys;
        producer.send(new ProducerRecord<>(topic, null, fromMs + i * spanMs / records, key, value));
      }
    }
  }

  /** Writes a last record to each partition, with the first key that belongs there. */
  static void touch(String bootstrap, String topic, long timeMs) {
    try (var producer = producer(bootstrap)) {
      for (int n = 0, partition = 0; partition < partitions; n++) {
        var key = "key-" + n;
        if (Utils.toPositive(Utils.murmur2(key.getBytes())) % partitions != partition) continue;
        producer.send(new ProducerRecord<>(topic, partition++, timeMs, key, "last"));
      }
    }
  }

  static void follow(String bootstrap, String topic) {
    if (results != null) results.close();
    counts.clear();
    sum = 0;
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", bootstrap, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
    results = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    results.assign(IntStream.range(0, partitions).mapToObj(p -> new TopicPartition(topic, p)).toList());
    results.assignment().forEach(results::position);
  }

  static void await(String topic, long target) {
    while (sum < target) {
      var records = results.poll(Duration.ofMinutes(2));
      if (records.isEmpty() && records.nextOffsets().isEmpty())
        throw new IllegalStateException(topic + " has stopped at " + sum + " of " + target);
      for (var record : records) {
        var json = record.value();
        var at = json.lastIndexOf(':');
        var count = Long.parseLong(json, at + 1, json.length() - 1, 10);
        var before = counts.put(json.substring(0, at), count);
        if (before != null && before >= count) throw new IllegalStateException(json + " follows " + before);
        sum += count - (before == null ? 0 : before);
      }
    }
  }
}
