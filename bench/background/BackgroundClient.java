// Kafka's Java client for the scenario scale-background. Each line of input is a JSON command (sides.ts), and gets a
// one-line JSON response. A command names its broker, so that all sides share the compiled code.
// Usage: java -cp 'KAFKA/libs/*' BackgroundClient.java

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import javax.management.MBeanAttributeInfo;
import javax.management.ObjectName;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class BackgroundClient {
  private static final String VALUE = "{\"cents\":1,\"note\":\"" + "x".repeat(179) + "\"}";
  /** The age of the records to compact. A newer one then closes Kafka's active segment, which it never compacts. */
  private static final long AGE_MS = 600_000;

  private final String bootstrap;
  private final Admin admin;
  private final KafkaProducer<String, String> producer;
  private volatile boolean isSending;
  private FutureTask<List<Double>> steady;

  private BackgroundClient(String bootstrap) {
    this.bootstrap = bootstrap;
    admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap));
    producer = new KafkaProducer<>(
        Map.<String, Object>of("bootstrap.servers", bootstrap, "linger.ms", "0"),
        new StringSerializer(), new StringSerializer());
  }

  public static void main(String[] args) {
    var clients = new HashMap<String, BackgroundClient>();
    var json = new ObjectMapper();
    try (var input = new BufferedReader(new InputStreamReader(System.in))) {
      for (String line; (line = input.readLine()) != null; ) {
        var command = json.readTree(line);
        var client = clients.computeIfAbsent(command.get("bootstrap").asText(), BackgroundClient::new);
        System.out.println(json.writeValueAsString(client.execute(command)));
      }
    } catch (Exception error) {
      System.err.println("Error: " + error);
      System.exit(1);
    }
    System.exit(0);
  }

  private Object execute(JsonNode command) throws Exception {
    var topics = strings(command.path("topics"));
    var groups = strings(command.path("groups"));
    int perTopic = command.path("partitions").asInt();
    int count = command.path("count").asInt();
    var partitions = new ArrayList<TopicPartition>();
    for (var topic : topics) for (int i = 0; i < perTopic; i++) partitions.add(new TopicPartition(topic, i));
    return switch (command.get("do").asText()) {
      case "create" -> create(topics, perTopic);
      case "delete" -> admin.deleteTopics(topics).all().thenApply(done -> topics.size()).get();
      case "write" -> write(partitions, count, 0);
      case "write-twice" -> write(partitions, count, AGE_MS) + write(partitions, count, AGE_MS);
      case "commit" -> commit(groups, partitions, count);
      case "lag" -> lag(topics, groups, partitions);
      case "log-dirs" -> admin.describeLogDirs(List.of(1)).allDescriptions().get().get(1).values().stream()
          .mapToLong(directory -> partitions.stream().filter(directory.replicaInfos()::containsKey).count()).sum();
      case "jmx" -> readMetrics(command.get("port").asInt(), topics);
      case "replay" -> replay(partitions, count);
      case "compact" -> compact(topics.get(0), partitions, count);
      case "start" -> startSending(topics.get(0), count);
      case "stop" -> {
        isSending = false;
        yield steady.get();
      }
      default -> throw new IllegalArgumentException(command.toString());
    };
  }

  private static List<String> strings(JsonNode array) {
    var strings = new ArrayList<String>();
    array.forEach(each -> strings.add(each.asText()));
    return strings;
  }

  private int create(List<String> topics, int partitions) throws Exception {
    for (var topic : topics) {
      var config = topic.startsWith("changes") ? Map.of("segment.ms", "" + AGE_MS / 2) : Map.<String, String>of();
      admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1).configs(config))).all().get();
      // Kafka opens the logs after its response. If it rejects only a producer's first batch, the retries fail too.
      producer.partitionsFor(topic);
      offsets(IntStream.range(0, partitions).mapToObj(i -> new TopicPartition(topic, i)).toList(), OffsetSpec.latest());
    }
    return topics.size();
  }

  /** Writes the same `keys` keys to each partition. */
  private int write(List<TopicPartition> partitions, int keys, long ageMs) throws Exception {
    var sends = new ArrayList<Future<?>>();
    long time = System.currentTimeMillis() - ageMs;
    for (var each : partitions) {
      for (int key = 0; key < keys; key++) {
        sends.add(producer.send(new ProducerRecord<>(each.topic(), each.partition(), time, "k" + key, VALUE)));
      }
    }
    for (var send : sends) send.get();
    return sends.size();
  }

  private int commit(List<String> groups, List<TopicPartition> partitions, long offset) throws Exception {
    for (var group : groups) {
      for (int from = 0; from < partitions.size(); from += 1000) {
        var offsets = partitions.stream().skip(from).limit(1000)
            .collect(Collectors.toMap(each -> each, each -> new OffsetAndMetadata(offset)));
        admin.alterConsumerGroupOffsets(group, offsets).all().get();
      }
    }
    return groups.size();
  }

  private Map<TopicPartition, ListOffsetsResult.ListOffsetsResultInfo> offsets(
      List<TopicPartition> partitions, OffsetSpec spec) throws Exception {
    return admin.listOffsets(partitions.stream().collect(Collectors.toMap(each -> each, each -> spec))).all().get();
  }

  /** Requests what kafka_exporter reports. Returns the total lag. */
  private long lag(List<String> topics, List<String> groups, List<TopicPartition> partitions) throws Exception {
    admin.describeTopics(topics).allTopicNames().get();
    admin.describeConsumerGroups(groups).all().get();
    offsets(partitions, OffsetSpec.earliest());
    var ends = offsets(partitions, OffsetSpec.latest());
    long lag = 0;
    for (var group : groups) {
      var committed = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
      for (var each : partitions) lag += ends.get(each).offset() - committed.get(each).offset();
    }
    return lag;
  }

  /** Reads the MBeans of topics and replicas. Returns how many of the topics have some. */
  private long readMetrics(int port, List<String> topics) throws Exception {
    var url = new JMXServiceURL("service:jmx:rmi:///jndi/rmi://127.0.0.1:" + port + "/jmxrmi");
    try (var connector = JMXConnectorFactory.connect(url)) {
      var server = connector.getMBeanServerConnection();
      var found = new HashSet<String>();
      for (var type : List.of("BrokerTopicMetrics", "ReplicaManager")) {
        for (var name : server.queryNames(new ObjectName("kafka.server:type=" + type + ",*"), null)) {
          var attributes = Arrays.stream(server.getMBeanInfo(name).getAttributes()).map(MBeanAttributeInfo::getName);
          var values = server.getAttributes(name, attributes.toArray(String[]::new));
          if (!values.isEmpty()) found.add(name.getKeyProperty("topic"));
        }
      }
      return topics.stream().filter(found::contains).count();
    }
  }

  private KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
    var all = new HashMap<>(settings);
    all.put("bootstrap.servers", bootstrap);
    return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
  }

  private long replay(List<TopicPartition> partitions, int stored) {
    // With the default of 500 records, the client spends most of its time on the bookkeeping of each poll.
    try (var consumer = consumer(Map.of("max.poll.records", "100000"))) {
      consumer.assign(partitions);
      for (var partition : partitions) consumer.seek(partition, 0);
      long read = 0;
      while (read < stored) read += consumer.poll(Duration.ofSeconds(1)).count();
      return read;
    }
  }

  /** Enables compaction, and waits until each partition has lost its first `keys` records. Returns all it lost. */
  private long compact(String topic, List<TopicPartition> partitions, int keys) throws Exception {
    var change = new AlterConfigOp(new ConfigEntry("cleanup.policy", "compact"), AlterConfigOp.OpType.SET);
    var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
    admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
    long removed = 0;
    try (var consumer = consumer(Map.of("max.partition.fetch.bytes", "20000", "fetch.max.wait.ms", "0"))) {
      for (var partition : partitions) {
        consumer.assign(List.of(partition));
        for (;; Thread.sleep(100)) {
          consumer.seekToBeginning(List.of(partition));
          var records = consumer.poll(Duration.ofSeconds(1)).records(partition);
          if (records.isEmpty() || records.get(0).offset() < keys) continue;
          removed += records.get(0).offset();
          break;
        }
      }
    }
    return removed;
  }

  /** Open-loop load until `stop`, which returns the milliseconds from each record's due time to its ack. */
  private int startSending(String topic, int rate) throws Exception {
    producer.send(new ProducerRecord<>(topic, VALUE)).get();
    isSending = true;
    steady = new FutureTask<>(() -> {
      var latencies = Collections.synchronizedList(new ArrayList<Double>());
      var sends = new ArrayList<Future<?>>();
      for (long next = System.nanoTime(); isSending; next += 1_000_000_000L / rate) {
        long due = next;
        while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
        var record = new ProducerRecord<String, String>(topic, VALUE);
        sends.add(producer.send(record, (metadata, error) -> latencies.add((System.nanoTime() - due) / 1e6)));
      }
      for (var send : sends) send.get();
      return latencies;
    });
    new Thread(steady).start();
    return rate;
  }
}
