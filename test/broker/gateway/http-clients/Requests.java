// Sends the requests of a plan (see http-clients.long.test.ts) with the default settings of Java's HttpClient.

import java.io.ByteArrayInputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;

public class Requests {
  public static void main(String[] args) throws Exception {
    var client = HttpClient.newHttpClient();
    for (var line : Files.readAllLines(Path.of(args[0]))) {
      var fields = line.split("\t");
      var mode = fields[0];
      var body = Files.readAllBytes(Path.of(fields[2]));
      var request = HttpRequest.newBuilder(URI.create(fields[1]));
      switch (mode) {
        case "sized" -> request.POST(BodyPublishers.ofByteArray(body));
        case "expect" -> request.expectContinue(true).POST(BodyPublishers.ofByteArray(body));
        case "chunked" -> request.POST(BodyPublishers.ofInputStream(() -> new ByteArrayInputStream(body)));
        case "events" -> request.header("Accept", "text/event-stream");
        default -> request.GET();
      }
      System.out.println(client.send(request.build(), BodyHandlers.ofFile(Path.of(fields[3]))).statusCode());
    }
  }
}
