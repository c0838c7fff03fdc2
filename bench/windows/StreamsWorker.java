import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.api.*;

/** Kafka Streams' side of sdk-worker.ts, with the same commands. StreamsWorker BOOTSTRAP WINDOW-MS STATE-DIR */
public class StreamsWorker {
  public static void main(String[] args) throws IOException {
    var commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = commands.readLine()) != null; ) {
      var words = line.split(" ");
      var streams = start(args, words[0], words[1], words[2].equals("close"));
      commands.readLine();
      streams.close();
      streams.cleanUp();
      System.out.println("stopped");
    }
  }

  static KafkaStreams start(String[] args, String input, String name, boolean isFinal) {
    var settings = new Properties();
    settings.putAll(Map.of(
        "bootstrap.servers", args[0],
        "application.id", name,
        "group.instance.id", "worker",
        "state.dir", args[2],
        "processing.guarantee", "exactly_once_v2",
        // With the default of 100 ms, a small machine spends most of its time on commits.
        "commit.interval.ms", "1000"));
    var text = Serdes.String();
    var hasBegun = new AtomicBoolean();
    var builder = new StreamsBuilder();
    var counts = builder.stream(input, Consumed.with(text, text))
        .processValues(() -> new ContextualFixedKeyProcessor<String, String, String>() {
          @Override
          public void process(FixedKeyRecord<String, String> record) {
            if (!hasBegun.getPlain() && !hasBegun.getAndSet(true)) System.out.println("begun");
            // The wait for the next commit is not part of the measurement.
            if (record.value().equals("last")) context().commit();
            context().forward(record);
          }
        })
        .groupByKey(Grouped.with(text, text))
        .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofMillis(Long.parseLong(args[1]))))
        .count();
    if (isFinal) counts = counts.suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()));
    counts.toStream()
        .map((at, count) -> KeyValue.pair(at.key(), "{\"key\":\"" + at.key() + "\",\"start\":" + at.window().start()
            + ",\"end\":" + at.window().end() + ",\"value\":" + count + "}"))
        .to(name, Produced.with(text, text));
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    streams.start();
    return streams;
  }
}
