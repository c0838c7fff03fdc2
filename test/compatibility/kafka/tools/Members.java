import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Runs consumers of one topic in threads. Each input line, GROUP MEMBER PROTOCOL, starts a member or replaces it. Each
 * output line is GROUP MEMBER EVENT VALUE. The group `cooperative` uses that assignor, and the member `static` has an
 * instance id. Members BOOTSTRAP TOPIC
 */
public class Members {
  public static void main(String[] args) throws InterruptedException {
    var running = new HashMap<String, Member>();
    for (var input = new Scanner(System.in); input.hasNext(); ) {
      var member = new Member(args[0], args[1], input.next(), input.next(), input.next());
      var before = running.put(member.group + " " + member.name, member);
      if (before != null) {
        before.isStopped = true;
        before.join();
      }
      member.start();
    }
    System.exit(0);
  }

  static class Member extends Thread implements ConsumerRebalanceListener {
    final String group, name, topic;
    final Consumer<String, String> consumer;
    volatile boolean isStopped;

    Member(String bootstrap, String topic, String group, String name, String protocol) {
      this.topic = topic;
      this.group = group;
      this.name = name;
      var config = new HashMap<String, Object>(Map.of(
          "bootstrap.servers", bootstrap,
          "group.id", group,
          "client.id", name + "-" + protocol,
          "group.protocol", protocol,
          "auto.offset.reset", "earliest"));
      if (name.equals("static")) config.put("group.instance.id", name);
      var assignor = group.equals("cooperative") ? CooperativeStickyAssignor.class : RangeAssignor.class;
      if (protocol.equals("classic"))
        config.putAll(Map.of("heartbeat.interval.ms", "200", "partition.assignment.strategy", assignor.getName()));
      consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    public void run() {
      try (consumer) {
        consumer.subscribe(List.of(topic), this);
        while (!isStopped) for (var record : consumer.poll(Duration.ofMillis(100))) print("record", record.value());
      } catch (RuntimeException error) {
        print("error", error);
      }
    }

    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
      for (var each : partitions) print("assigned", each.partition());
    }

    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
      for (var each : partitions) print("revoked", each.partition());
    }

    public void onPartitionsLost(Collection<TopicPartition> partitions) {
      // A classic consumer also calls this when it is closed during a rebalance.
      for (var each : partitions) print(isStopped ? "revoked" : "lost", each.partition());
    }

    void print(String event, Object value) {
      System.out.println(group + " " + name + " " + event + " " + value);
    }
  }
}
