package org.apache.curator.test;

import java.io.Closeable;
import java.io.File;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;

/**
 * Precedes Curator's class of the same name on the classpath, so that its tests use the server under test instead of
 * an embedded ZooKeeper. See control-server.ts. Stopping the server kills it.
 */
public class TestingServer implements Closeable {
  private final int port;
  private final File directory;

  public TestingServer() throws Exception { this(-1, null, true); }
  public TestingServer(boolean start) throws Exception { this(-1, null, start); }
  public TestingServer(int port) throws Exception { this(port, null, true); }
  public TestingServer(int port, boolean start) throws Exception { this(port, null, start); }
  public TestingServer(int port, File directory) throws Exception { this(port, directory, true); }

  public TestingServer(int port, File directory, boolean start) throws Exception {
    Path parent = Path.of(System.getenv("DATA_DIRECTORY"));
    this.port = port > 0 ? port : Integer.parseInt(control("port"));
    this.directory = directory != null ? directory : Files.createTempDirectory(parent, "server").toFile();
    if (start) start();
  }

  public int getPort() { return port; }
  public File getTempDirectory() { return directory; }
  public String getConnectString() { return "127.0.0.1:" + port; }

  public void start() throws Exception {
    control("start?port=" + port
        + "&directory=" + URLEncoder.encode(directory.getPath(), StandardCharsets.UTF_8)
        + "&containerCheckMs=" + Integer.getInteger("znode.container.checkIntervalMs", 60_000));
  }

  public void stop() throws IOException { control("kill?port=" + port); }

  public void restart() throws Exception {
    stop();
    start();
  }

  @Override
  public void close() throws IOException {
    stop();
    delete(directory);
  }

  private static void delete(File file) {
    File[] children = file.listFiles();
    if (children != null) for (File child : children) delete(child);
    file.delete();
  }

  private static String control(String command) throws IOException {
    URI uri = URI.create("http://127.0.0.1:" + System.getenv("CONTROL_PORT") + "/" + command);
    HttpURLConnection connection = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
    connection.setRequestMethod("POST");
    boolean isOk = connection.getResponseCode() == 200;
    try (var body = isOk ? connection.getInputStream() : connection.getErrorStream()) {
      String text = new String(body.readAllBytes(), StandardCharsets.UTF_8);
      if (!isOk) throw new IOException(text);
      return text;
    } finally {
      connection.disconnect();
    }
  }
}
