import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.serialization.*;

public class Client {
  static String topic, group;
  static Map<String, Object> base;

  public static void main(String[] args) throws Exception {
    base = Map.of("bootstrap.servers", args[0]);
    topic = args[1];
    group = args[2];
    try (var admin = Admin.create(base)) {
      admin.createTopics(List.of(new NewTopic(topic, 4, (short) 1))).all().get();
    }
    var codecs = List.of("none", "gzip", "snappy", "lz4", "zstd");
    for (int i = 0; i < 5; i++) {
      send(200 * i, 200 * (i + 1), codecs.get(i));
      System.out.println("codec " + codecs.get(i));
    }
    read(1, 1000);
    send(1000, 1020, "none");
    read(2, 20);
  }

  static void send(int from, int to, String codec) throws Exception {
    var settings = new HashMap<>(base);
    settings.put("compression.type", codec);
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      var sent = new ArrayList<Future<RecordMetadata>>();
      for (int i = from; i < to; i++) {
        var record = new ProducerRecord<>(topic, "k" + i % 20, i / 20 + " " + "some words ".repeat(10));
        record.headers().add(new RecordHeader("from", "test".getBytes()));
        sent.add(producer.send(record));
      }
      for (var each : sent) each.get();
    }
  }

  static void read(int round, int count) throws Exception {
    var seen = ConcurrentHashMap.newKeySet();
    var threads = Executors.newFixedThreadPool(2);
    var members = new ArrayList<Future<?>>();
    for (var name : List.of("a", "b")) members.add(threads.submit(() -> member(round, name, seen, count)));
    threads.shutdown();
    for (var each : members) each.get();
  }

  static void member(int round, String name, Set<Object> seen, int count) {
    var settings = new HashMap<>(base);
    settings.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
    settings.put("group.protocol", System.getenv("GROUP_PROTOCOL"));
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (seen.size() < count)
        for (var r : consumer.poll(Duration.ofMillis(100))) {
          var n = r.value().split(" ")[0];
          var header = r.headers().iterator().next();
          seen.add(r.key() + " " + n);
          System.out.println(String.join(" ", "" + round, name, "" + r.partition(), "" + r.offset(), r.key(), n, header.key() + "=" + new String(header.value())));
        }
      consumer.commitSync();
    }
  }
}
