import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

/** Administers a group with a static member, and prints the outcome of each step. GroupAdmin BOOTSTRAP NAME PROTOCOL */
public class GroupAdmin {
  public static void main(String[] args) throws Exception {
    var group = args[1];
    var read = new TopicPartition(group + "-read", 0);
    var other = new TopicPartition(group + "-other", 0);
    var settings = Map.<String, Object>of(
        "bootstrap.servers", args[0],
        "group.id", group,
        "group.protocol", args[2],
        "group.instance.id", "one",
        "enable.auto.commit", "false");
    try (var admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
      var topics = List.of(new NewTopic(read.topic(), 1, (short) 1), new NewTopic(other.topic(), 1, (short) 1));
      admin.createTopics(topics).all().get();
      var ofType = new ListGroupsOptions().withTypes(Set.of(GroupType.parse(args[2])));
      Callable<Object> listed = () -> admin.listGroups(ofType).all().get().stream()
          .filter(each -> each.groupId().equals(group)).map(each -> each.groupState().get()).toList();
      Callable<Object> offsets = () -> admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get()
          .values().stream().map(each -> each.offset() + "@" + each.leaderEpoch().orElse(-1)).sorted().toList();
      Callable<Object> alter = () ->
          admin.alterConsumerGroupOffsets(group, Map.of(read, new OffsetAndMetadata(1))).all().get();
      Callable<Object> delete = () -> admin.deleteConsumerGroups(List.of(group)).all().get();
      try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
        consumer.subscribe(List.of(read.topic()));
        while (consumer.assignment().isEmpty()) consumer.poll(Duration.ofMillis(100));
        consumer.commitSync(Map.of(read, new OffsetAndMetadata(5, Optional.of(0), ""), other, new OffsetAndMetadata(7)));
        step("members", () -> admin.describeConsumerGroups(List.of(group)).all().get().get(group).members().stream()
            .map(each -> each.groupInstanceId().get() + ":" + each.assignment().topicPartitions().size()).toList());
        step("offsets", offsets);
        step("alter", alter);
        step("delete", delete);
        step("delete subscribed", () -> admin.deleteConsumerGroupOffsets(group, Set.of(read)).all().get());
        step("delete other", () -> admin.deleteConsumerGroupOffsets(group, Set.of(other)).all().get());
      }
      step("remove", () -> admin.removeMembersFromConsumerGroup(
          group, new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("one")))).all().get());
      step("alter", alter);
      step("listed", listed);
      step("offsets", offsets);
      step("delete", delete);
      step("listed", listed);
    }
  }

  static void step(String name, Callable<Object> call) throws Exception {
    try {
      System.out.println(name + ": " + Objects.requireNonNullElse(call.call(), "ok"));
    } catch (ExecutionException error) {
      System.out.println(name + ": " + error.getCause().getClass().getSimpleName());
    }
  }
}
