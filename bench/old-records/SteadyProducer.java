// A producer at a fixed rate, which times its acks for the scenario old-records. Each line of input is a JSON command
// (steady-producer.ts), and gets a one-line JSON response. A command names its broker, so that all sides share the
// compiled code.
// Usage: java -cp 'KAFKA/libs/*' SteadyProducer.java

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.*;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class SteadyProducer {
  private static final String VALUE = "{\"cents\":1,\"note\":\"" + "x".repeat(179) + "\"}";

  private final KafkaProducer<String, String> producer;
  private volatile boolean isSending;
  private FutureTask<List<Double>> steady;

  private SteadyProducer(String bootstrap) {
    producer = new KafkaProducer<>(
        Map.<String, Object>of("bootstrap.servers", bootstrap, "linger.ms", "0"),
        new StringSerializer(), new StringSerializer());
  }

  public static void main(String[] args) {
    var clients = new HashMap<String, SteadyProducer>();
    var json = new ObjectMapper();
    try (var input = new BufferedReader(new InputStreamReader(System.in))) {
      for (String line; (line = input.readLine()) != null; ) {
        var command = json.readTree(line);
        var client = clients.computeIfAbsent(command.get("bootstrap").asText(), SteadyProducer::new);
        System.out.println(json.writeValueAsString(client.execute(command)));
      }
    } catch (Exception error) {
      System.err.println("Error: " + error);
      System.exit(1);
    }
    System.exit(0);
  }

  private Object execute(JsonNode command) throws Exception {
    return switch (command.get("do").asText()) {
      case "start" -> startSending(command.get("topic").asText(), command.get("rate").asInt());
      case "stop" -> {
        isSending = false;
        yield steady.get();
      }
      default -> throw new IllegalArgumentException(command.toString());
    };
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
