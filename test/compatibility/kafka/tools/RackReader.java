import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Prints the partition and the offset of each record until it is killed. RackReader BOOTSTRAP TOPIC RACK */
public class RackReader {
  public static void main(String[] args) {
    var settings = Map.<String, Object>of(
        "bootstrap.servers", args[0], "client.rack", args[2], "auto.offset.reset", "earliest");
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.assign(
          consumer.partitionsFor(args[1]).stream().map(each -> new TopicPartition(args[1], each.partition())).toList());
      for (;;) {
        var lines = new StringBuilder();
        for (var record : consumer.poll(Duration.ofSeconds(1)))
          lines.append(record.partition()).append(' ').append(record.offset()).append('\n');
        System.out.print(lines);
      }
    }
  }
}
