import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Prints where a consumer that validates its position (KIP-320) resumes, then describes a topic that needs several
 * pages. Without a reset policy, a truncation is an exception. Positions BOOTSTRAP NAME
 */
public class Positions {
  public static void main(String[] args) throws Exception {
    var name = args[1];
    var partition = new TopicPartition(name, 0);
    var server = Map.<String, Object>of("bootstrap.servers", args[0]);
    var settings = Map.<String, Object>of(
        "bootstrap.servers", args[0], "group.id", name, "auto.offset.reset", "none", "enable.auto.commit", "false");
    try (var admin = Admin.create(server);
        var producer = new KafkaProducer<>(server, new StringSerializer(), new StringSerializer())) {
      admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
      for (int i = 0; i < 10; i++) producer.send(new ProducerRecord<>(name, "record")).get();
      admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(3))).all().get();
      for (var position : new int[][] {{5, 0}, {3, 0}, {5, 7}, {50, 7}}) {
        var committed = new OffsetAndMetadata(position[0], Optional.of(position[1]), "");
        admin.alterConsumerGroupOffsets(name, Map.of(partition, committed)).all().get();
        System.out.print(position[0] + "@" + position[1] + ": ");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
          consumer.assign(List.of(partition));
          ConsumerRecords<String, String> records;
          do records = consumer.poll(Duration.ofMillis(200)); while (records.isEmpty());
          System.out.println(records.iterator().next().offset());
        } catch (OffsetOutOfRangeException error) {
          System.out.println(error.getClass().getSimpleName());
        }
      }
      var wide = List.of(name + "-wide");
      admin.createTopics(List.of(new NewTopic(wide.get(0), 10_000, (short) 1))).all().get();
      var partitions = admin.describeTopics(wide).allTopicNames().get().get(wide.get(0)).partitions();
      System.out.println("partitions: " + partitions.stream().map(each -> each.partition()).distinct().count());
      admin.deleteTopics(wide).all().get();
    }
  }
}
