import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/** The daily counts of docs/develop/windows.md in Kafka Streams. Usage: DailyFlights BOOTSTRAP STATE-DIR */
public class DailyFlights {
  public static void main(String[] args) {
    var settings = new Properties();
    settings.putAll(Map.of(
        "bootstrap.servers", args[0],
        "application.id", "streams",
        "state.dir", args[1],
        "processing.guarantee", "exactly_once_v2",
        "statestore.cache.max.bytes", "0"));
    var text = Serdes.String();
    var format = DateTimeFormatter.ofPattern("'{\"date\":\"'yyyy/MM/dd HH:mm").withZone(ZoneOffset.UTC);
    var builder = new StreamsBuilder();
    builder.stream("flights", Consumed.with(text, text).withTimestampExtractor((record, previous) ->
            format.parse(((String) record.value()).substring(0, 25), Instant::from).toEpochMilli()))
        .groupByKey()
        .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofDays(1), Duration.ofHours(1)))
        .count()
        .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
        .toStream()
        .map((at, count) -> KeyValue.pair(at.key(), "{\"key\":\"%s\",\"start\":%d,\"end\":%d,\"value\":%d}"
            .formatted(at.key(), at.window().start(), at.window().end(), count)))
        .to("streams-flights", Produced.with(text, text));
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    streams.start();
  }
}
