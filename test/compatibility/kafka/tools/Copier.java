import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Copies NAME-in to NAME-out exactly once, in the group NAME, and aborts every fifth transaction. It exits on any error.
 * Copier BOOTSTRAP NAME PROTOCOL TRANSACTIONAL-ID
 */
public class Copier {
  public static void main(String[] args) {
    var name = args[1];
    var reading = new HashMap<String, Object>(Map.of(
        "bootstrap.servers", args[0],
        "group.id", name,
        "group.protocol", args[2],
        "auto.offset.reset", "earliest",
        "enable.auto.commit", "false",
        "isolation.level", "read_committed",
        "max.poll.records", "20"));
    if (args[2].equals("classic")) reading.putAll(Map.of("session.timeout.ms", "6000", "heartbeat.interval.ms", "500"));
    var writing = Map.<String, Object>of(
        "bootstrap.servers", args[0], "transactional.id", args[3], "transaction.timeout.ms", "15000");
    try {
      copy(
          new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer()),
          new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer()),
          name);
    } catch (RuntimeException error) {
      System.out.println(error);
      System.exit(1);
    }
  }

  static void copy(Consumer<String, String> consumer, Producer<String, String> producer, String name) {
    producer.initTransactions();
    consumer.subscribe(List.of(name + "-in"));
    for (int count = 1; ; ) {
      var records = consumer.poll(Duration.ofMillis(100));
      if (records.isEmpty()) continue;
      producer.beginTransaction();
      for (var r : records) producer.send(new ProducerRecord<>(name + "-out", r.partition(), r.key(), r.value()));
      producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
      if (count++ % 5 != 0) producer.commitTransaction();
      else {
        producer.abortTransaction();
        for (TopicPartition each : records.partitions()) consumer.seek(each, records.records(each).get(0).offset());
      }
    }
  }
}
