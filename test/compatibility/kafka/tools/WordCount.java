import java.util.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;

/** Counts words of NAME-in into NAME-out, each exactly once, until it is killed. WordCount BOOTSTRAP NAME STATE-DIR */
public class WordCount {
  public static void main(String[] args) {
    var name = args[1];
    var settings = new Properties();
    settings.putAll(Map.of(
        "bootstrap.servers", args[0],
        "application.id", name,
        "state.dir", args[2],
        "processing.guarantee", "exactly_once_v2",
        "commit.interval.ms", "200",
        "statestore.cache.max.bytes", "0",
        "session.timeout.ms", "6000",
        "replication.factor", "1"));
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    var builder = new StreamsBuilder();
    builder.<String, String>stream(name + "-in")
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word)
        .count(Materialized.as("counts"))
        .toStream()
        .mapValues(String::valueOf)
        .to(name + "-out", Produced.with(Serdes.String(), Serdes.String()));
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      return StreamThreadExceptionResponse.SHUTDOWN_APPLICATION;
    });
    streams.setStateListener((now, before) -> System.out.println(now));
    streams.start();
  }
}
