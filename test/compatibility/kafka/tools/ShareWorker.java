import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.*;

/** Prints and accepts each job of the topic NAME, in the share group NAME, in two threads. ShareWorker BOOTSTRAP NAME */
public class ShareWorker {
  public static void main(String[] args) {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
    for (int i = 0; i < 2; i++) new Thread(() -> work(args[0], args[1])).start();
  }

  static void work(String bootstrap, String name) {
    var settings = Map.<String, Object>of(
        "bootstrap.servers", bootstrap,
        "group.id", name,
        "client.id", "java-worker",
        "share.acknowledgement.mode", "explicit",
        "max.poll.records", "10");
    var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(name));
    while (true) {
      for (var job : consumer.poll(Duration.ofMillis(200))) {
        java.util.concurrent.locks.LockSupport.parkNanos(2_000_000);
        System.out.println("done " + job.value());
        consumer.acknowledge(job, AcknowledgeType.ACCEPT);
      }
    }
  }
}
