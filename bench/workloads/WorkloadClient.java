// Kafka's Java client with default settings. Executes the commands of java-client.ts: one JSON object per line, each
// with a one-line response. One process drives all brokers, so that they see the same compiled code.
// Usage: java -cp 'KAFKA/libs/*' WorkloadClient.java

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class WorkloadClient {
  private static final Duration POLL_TIMEOUT = Duration.ofSeconds(1);
  private static final Duration STALL_TIMEOUT = Duration.ofSeconds(30);
  private static final Duration SETUP_TIMEOUT = Duration.ofMinutes(3);
  /** Ack latency is measured for one record in this many. Odd, so that all positions of a step are sampled. */
  private static final int SAMPLE_INTERVAL = 7;
  /** Values are slices of this text. */
  private static final byte[] EVENTS = events();
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();

  private static final Callback EXIT_ON_ERROR = (metadata, error) -> {
    if (error == null) return;
    System.err.println("Error: " + error);
    Runtime.getRuntime().halt(1);
  };

  private final String bootstrap;
  /** Seeded, so that each broker gets the same records. */
  private final Random random = new Random(0);
  private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
  private final List<KafkaConsumer<byte[], byte[]>> consumers = new ArrayList<>();
  /** By topic, the offsets at which new consumers start. */
  private final Map<String, Map<TopicPartition, Long>> marks = new HashMap<>();
  private JsonNode command;

  private WorkloadClient(String bootstrap) {
    this.bootstrap = bootstrap;
  }

  public static void main(String[] args) throws Exception {
    // The pool's threads would keep the process alive after a failure.
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      EXIT_ON_ERROR.onCompletion(null, new Exception(error));
    });
    var clients = new HashMap<String, WorkloadClient>();
    var json = new ObjectMapper();
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      var command = json.readTree(line);
      var client = clients.computeIfAbsent(command.get("bootstrap").asText(), WorkloadClient::new);
      System.out.println(json.writeValueAsString(client.execute(command)));
    }
    System.exit(0);
  }

  private Map<String, Number> execute(JsonNode next) throws Exception {
    command = next;
    String topic = command.path("topic").asText();
    int records = integer("records");
    switch (command.get("do").asText()) {
      case "create" -> create(topic);
      case "mark" -> {
        mark(topic);
        return Map.of("records", marks.get(topic).values().stream().mapToLong(end -> end).sum());
      }
      case "load" -> {
        return load(topic);
      }
      case "write" -> write(topic, records);
      case "writeEach" -> writeEach(topic, records);
      case "interleave" -> interleave(topic, records);
      case "roundTrips" -> roundTrips(topic, records);
      case "read" -> read(topic, records);
      case "replay" -> {
        return replay(topic, records);
      }
      case "close" -> close();
      case "traffic" -> {
        return Map.of("sent", traffic("outgoing-byte-total"), "received", traffic("incoming-byte-total"));
      }
      case "saturate" -> {
        return saturate(topic);
      }
      default -> throw new IllegalArgumentException(command.toString());
    }
    return Map.of();
  }

  private void create(String topic) throws Exception {
    try (var admin = Admin.create(config())) {
      var definition = new NewTopic(topic, Optional.of(integer("partitions")), Optional.empty());
      if (command.path("flush").asBoolean()) definition.configs(Map.of("flush.messages", "1"));
      admin.createTopics(List.of(definition)).all().get();
    }
    // This also waits until each partition has a leader.
    mark(topic);
  }

  private void mark(String topic) throws Exception {
    try (var consumer = newConsumer()) {
      while (consumer.partitionsFor(topic, SETUP_TIMEOUT).isEmpty()) Thread.sleep(50);
      var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition()));
      marks.put(topic, consumer.endOffsets(partitions.toList(), SETUP_TIMEOUT));
    }
  }

  /** Each step waits for its acks, so that a slower broker does not get larger batches. */
  private void write(String topic, int records) {
    var producer = producer(0);
    boolean keyed = command.path("keyed").asBoolean();
    int step = command.path("step").asInt(records);
    int bytes = integer("bytes");
    for (int sent = 0; sent < records; sent += step) {
      long nextStep = System.nanoTime() + integer("intervalMs") * 1_000_000L;
      for (int i = 0; i < step; i++) producer.send(record(topic, keyed, bytes), EXIT_ON_ERROR);
      producer.flush();
      while (System.nanoTime() < nextStep) LockSupport.parkNanos(nextStep - System.nanoTime());
    }
  }

  /** In each step, each producer sends one record. */
  private void writeEach(String topic, int records) throws Exception {
    var acks = new Future<?>[integer("producers")];
    for (int sent = 0; sent < records; sent += acks.length) {
      for (int i = 0; i < acks.length; i++) acks[i] = producer(i).send(record(topic, true, integer("bytes")));
      for (var ack : acks) ack.get();
    }
  }

  private void interleave(String topic, int records) {
    var producer = producer(0);
    for (int i = 0; i < records; i++) {
      producer.send(record(command.get("otherTopic").asText(), false, integer("otherBytes")), EXIT_ON_ERROR);
      producer.send(record(topic, false, integer("bytes")), EXIT_ON_ERROR);
      producer.flush();
    }
  }

  /** Sends each record once the previous one has been consumed. The consumer stays open between commands. */
  private void roundTrips(String topic, int records) {
    var consumer = consumers.isEmpty() ? openConsumer(topic) : consumers.get(0);
    var producer = producer(0);
    for (int i = 0; i < records; i++) {
      producer.send(record(topic, true, integer("bytes")), EXIT_ON_ERROR);
      if (command.path("skipLinger").asBoolean()) producer.flush();
      consume(consumer, 1);
    }
  }

  /** Leaves its consumers open, because closing one waits for its last fetch to time out. */
  private void read(String topic, int records) {
    for (int pass = 0; pass < integer("passes"); pass++) consume(openConsumer(topic), records);
  }

  /** Each member is a new consumer that reads its partitions from their start, and stays open. */
  private Map<String, Number> replay(String topic, int recordsMax) throws Exception {
    var members = new ArrayList<JsonNode>();
    command.get("members").forEach(members::add);
    var total = new AtomicInteger();
    var checksum = new AtomicInteger();
    forEachInParallel(members, member -> {
      var partitions = new ArrayList<TopicPartition>();
      member.forEach(partition -> partitions.add(new TopicPartition(topic, partition.asInt())));
      var consumer = newConsumer();
      synchronized (consumers) {
        consumers.add(consumer);
      }
      consumer.assign(partitions);
      long left = consumer.endOffsets(partitions).values().stream().mapToLong(end -> end).sum();
      for (var partition : partitions) consumer.seek(partition, 0);
      while (left > 0 && total.get() < recordsMax) {
        var records = consumer.poll(STALL_TIMEOUT);
        if (records.isEmpty()) throw new IllegalStateException("the replay has stalled after " + total + " records");
        int sum = 0;
        for (var record : records) sum += checksumOf(record);
        checksum.addAndGet(sum);
        total.addAndGet(records.count());
        left -= records.count();
      }
    });
    return Map.of("records", total.get(), "checksum", checksum.get());
  }

  /** As in bench/load/tally.ts. */
  private static int checksumOf(ConsumerRecord<byte[], byte[]> record) {
    byte[] key = record.key();
    byte[] value = record.value();
    int samples = (value[0] & 255) + ((value[value.length >> 1] & 255) << 8) + ((value[value.length - 1] & 255) << 16);
    int content = (int) record.timestamp() + (key[key.length - 1] & 255) + value.length + samples;
    return content * (2 * ((int) record.offset() * 1021 + record.partition()) + 1);
  }

  private static <T> void forEachInParallel(List<T> items, Consumer<T> action) throws Exception {
    var tasks = items.stream().map(item -> THREADS.submit(() -> action.accept(item))).toList();
    for (var task : tasks) task.get();
  }

  /** Produces as fast as possible, in steps if `step` is set. Uses a new producer, whose metrics cover only this. */
  private Map<String, Number> saturate(String topic) throws Exception {
    int step = command.path("step").asInt(Integer.MAX_VALUE);
    int bytes = integer("bytes");
    // Only the producer's I/O thread adds to it.
    var latencies = new ArrayList<Double>();
    try (var producer = newProducer()) {
      // Fetches the metadata and a producer id.
      producer.send(record(topic, true, bytes)).get();
      long records = 0;
      long start = System.nanoTime();
      long end = start + (long) (command.get("seconds").asDouble() * 1e9);
      for (long now = start; now < end; now = System.nanoTime()) {
        long sentAt = now;
        Callback sample = (metadata, error) -> {
          EXIT_ON_ERROR.onCompletion(metadata, error);
          latencies.add((System.nanoTime() - sentAt) / 1e6);
        };
        producer.send(record(topic, true, bytes), records % SAMPLE_INTERVAL == 0 ? sample : EXIT_ON_ERROR);
        if (++records % step == 0) producer.flush();
      }
      producer.flush();
      double seconds = (System.nanoTime() - start) / 1e9;
      latencies.sort(null);
      double batchBytes = metric(producer.metrics(), "producer-metrics", "batch-size-avg");
      double batches = metric(producer.metrics(), "producer-topic-metrics", "byte-total") / batchBytes;
      double blockedSeconds = metric(producer.metrics(), "producer-metrics", "bufferpool-wait-time-ns-total") / 1e9;
      return Map.of(
          "records", records,
          "recordsPerSecond", records / seconds,
          "batchRecords", (records + 1) / batches,
          "batchBytes", batchBytes,
          "blockedShare", blockedSeconds / seconds,
          "p50", latencies.get(latencies.size() / 2),
          "p99", latencies.get((int) (latencies.size() * 0.99)));
    }
  }

  /** Each value starts with the time at which its record was due. */
  private Map<String, Number> load(String topic) throws Exception {
    var producer = producer(0);
    int rate = integer("rate");
    int bytes = integer("bytes");
    boolean keyed = command.path("keyed").asBoolean();
    boolean waits = command.has("step");
    boolean consumes = command.path("consume").asBoolean();
    double seconds = command.get("seconds").asDouble();
    long recordsMax = rate > 0 ? (long) Math.ceil(rate * seconds) : Long.MAX_VALUE;
    // Only the producer's I/O thread, or the consumer's, adds to it.
    var latencies = new ArrayList<Double>();
    var consumed = CompletableFuture.<Void>completedFuture(null);
    if (consumes) {
      var consumer = consumers.isEmpty() ? openConsumer(topic) : consumers.get(0);
      consumed = CompletableFuture.runAsync(() -> {
        while (latencies.size() < recordsMax)
          for (var record : consumer.poll(POLL_TIMEOUT))
            latencies.add((System.nanoTime() - ByteBuffer.wrap(record.value()).getLong()) / 1e6);
      });
    }
    long records = 0;
    long start = System.nanoTime();
    for (; records < recordsMax; records++) {
      long due = rate > 0 ? start + records * 1_000_000_000L / rate : System.nanoTime();
      if (rate == 0 && records > 0 && due - start >= seconds * 1e9) break;
      // Shorter sleeps would take a core from the brokers.
      while (rate > 0 && System.nanoTime() < due) LockSupport.parkNanos(Math.max(due - System.nanoTime(), 200_000));
      Callback sample = (metadata, error) -> {
        EXIT_ON_ERROR.onCompletion(metadata, error);
        latencies.add((System.nanoTime() - due) / 1e6);
      };
      var record = record(topic, keyed, bytes);
      ByteBuffer.wrap(record.value()).putLong(due);
      var ack = producer.send(record, !consumes && (waits || records % SAMPLE_INTERVAL == 0) ? sample : EXIT_ON_ERROR);
      if (waits) ack.get();
    }
    producer.flush();
    consumed.get();
    double elapsed = (System.nanoTime() - start) / 1e9;
    latencies.sort(null);
    return Map.of(
        "records", records,
        "recordsPerSecond", records / elapsed,
        "p50", latencies.get(latencies.size() / 2),
        "p99", latencies.get((int) (latencies.size() * 0.99)));
  }

  private void close() throws Exception {
    producers.forEach(KafkaProducer::close);
    forEachInParallel(consumers, KafkaConsumer::close);
    producers.clear();
    consumers.clear();
  }

  /** Sums a byte counter over the open clients. */
  private double traffic(String name) {
    return producers.stream().mapToDouble(p -> metric(p.metrics(), "producer-metrics", name)).sum()
        + consumers.stream().mapToDouble(c -> metric(c.metrics(), "consumer-metrics", name)).sum();
  }

  private static double metric(Map<MetricName, ? extends Metric> metrics, String group, String name) {
    for (var entry : metrics.entrySet())
      if (entry.getKey().group().equals(group) && entry.getKey().name().equals(name))
        return (Double) entry.getValue().metricValue();
    throw new IllegalStateException("the client has no metric " + name);
  }

  private static void consume(KafkaConsumer<byte[], byte[]> consumer, int records) {
    int received = 0;
    while (received < records) received += consumer.poll(POLL_TIMEOUT).count();
    if (received > records) throw new IllegalStateException("received " + received + " of " + records + " records");
  }

  private KafkaProducer<byte[], byte[]> producer(int index) {
    while (producers.size() <= index) producers.add(newProducer());
    return producers.get(index);
  }

  private KafkaProducer<byte[], byte[]> newProducer() {
    var config = config();
    if (command.has("codec")) config.put("compression.type", command.get("codec").asText());
    if (command.has("batchBytes")) config.put("batch.size", integer("batchBytes"));
    var settings = command.path("settings");
    settings.fieldNames().forEachRemaining(name -> config.put(name, settings.get(name).asText()));
    return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
  }

  /** Reads all partitions from the topic's mark, without a group. */
  private KafkaConsumer<byte[], byte[]> openConsumer(String topic) {
    var consumer = newConsumer();
    consumer.assign(marks.get(topic).keySet());
    marks.get(topic).forEach(consumer::seek);
    consumers.add(consumer);
    return consumer;
  }

  private KafkaConsumer<byte[], byte[]> newConsumer() {
    return new KafkaConsumer<>(config(), new ByteArrayDeserializer(), new ByteArrayDeserializer());
  }

  private Map<String, Object> config() {
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap));
    if (command.has("caFile")) {
      config.put("security.protocol", "SSL");
      config.put("ssl.truststore.type", "PEM");
      config.put("ssl.truststore.location", command.get("caFile").asText());
    }
    return config;
  }

  private int integer(String field) {
    return command.path(field).asInt();
  }

  private ProducerRecord<byte[], byte[]> record(String topic, boolean keyed, int bytes) {
    byte[] key = keyed ? ("acct-" + random.nextInt(1_000_000)).getBytes() : null;
    int from = random.nextInt(EVENTS.length - bytes);
    return new ProducerRecord<>(topic, key, Arrays.copyOfRange(EVENTS, from, from + bytes));
  }

  /** JSON events with random ids, so that compression ratios are realistic. */
  private static byte[] events() {
    var random = new Random(0);
    var statuses = List.of("created", "paid", "shipped", "returned");
    var text = new StringBuilder();
    while (text.length() < 2 << 20)
      text.append("{\"order\":\"").append(Long.toHexString(random.nextLong() >>> 16))
          .append("\",\"status\":\"").append(statuses.get(random.nextInt(statuses.size())))
          .append("\",\"cents\":").append(random.nextInt(1000))
          .append(",\"warehouse\":\"north\"}");
    return text.toString().getBytes();
  }
}
