// Kafka's Java client for the recovery test. driver.ts describes the commands.

import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TransactionAbortableException;
import org.apache.kafka.common.serialization.*;

public class RecoveryDriver {
  static final Map<String, KafkaProducer<String, String>> producers = new ConcurrentHashMap<>();
  static String bootstrap;

  public static void main(String[] args) {
    bootstrap = args[0];
    for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
      List<String> words = List.of(input.nextLine().split(" "));
      new Thread(() -> System.out.println(words.get(0) + " " + respond(words))).start();
    }
    System.exit(0);
  }

  static String respond(List<String> words) {
    try {
      run(words.get(1), words.get(2), words.subList(3, words.size()));
      return "ok";
    } catch (Exception error) {
      Throwable cause = error;
      while (cause.getCause() != null) cause = cause.getCause();
      return (cause instanceof TransactionAbortableException ? "abortable " : "fatal ") + cause;
    }
  }

  @SuppressWarnings("removal")
  static void run(String verb, String name, List<String> args) throws Exception {
    KafkaProducer<String, String> producer = producers.get(name);
    switch (verb) {
      case "open" -> open(name, args.get(0));
      case "consume" -> consume(name, args.get(0));
      case "begin" -> producer.beginTransaction();
      case "commit" -> producer.commitTransaction();
      case "abort" -> producer.abortTransaction();
      case "offset" -> producer.sendOffsetsToTransaction(
          Map.of(new TopicPartition(name, 0), new OffsetAndMetadata(1)),
          new ConsumerGroupMetadata(args.get(0)));
      case "send" -> producer.send(new ProducerRecord<>(args.get(0), args.get(1))).get();
      default -> throw new IllegalArgumentException(verb);
    }
  }

  static void open(String name, String mode) {
    if (producers.containsKey(name)) producers.get(name).close(Duration.ZERO);
    Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
    config.put("enable.idempotence", !mode.equals("plain"));
    config.putAll(Map.of("max.block.ms", 600_000, "delivery.timeout.ms", 600_000));
    boolean isTransactional = mode.equals("transactional");
    if (isTransactional) config.putAll(Map.of("transactional.id", name, "transaction.timeout.ms", 600_000));
    producers.put(name, new KafkaProducer<>(config, new StringSerializer(), new StringSerializer()));
    if (isTransactional) producers.get(name).initTransactions();
  }

  static void consume(String name, String mode) {
    Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
    if (!mode.equals("assign")) config.put("group.id", name);
    if (mode.equals("consumer")) config.put("group.protocol", mode);
    Function<Duration, ConsumerRecords<String, String>> poll;
    if (mode.equals("share")) {
      var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
      consumer.subscribe(List.of(name));
      poll = consumer::poll;
    } else {
      config.put("auto.offset.reset", "earliest");
      var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
      if (mode.equals("assign")) consumer.assign(List.of(new TopicPartition(name, 0)));
      else consumer.subscribe(List.of(name));
      poll = consumer::poll;
    }
    while (true) {
      for (var record : poll.apply(Duration.ofSeconds(1))) System.out.println(name + " record " + record.value());
    }
  }
}
