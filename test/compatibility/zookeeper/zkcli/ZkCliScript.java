import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.concurrent.CountDownLatch;
import org.apache.zookeeper.ZooKeeperMain;

/** Runs zkCli with the commands on stdin. It echoes each command, and prints errors to stdout to keep their order. */
public class ZkCliScript {
  public static void main(String[] args) throws Exception {
    // Before zkCli's classes are initialized, because they keep the stream.
    System.setErr(System.out);
    Cli cli = new Cli(args);
    cli.checkConnection();
    BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = commands.readLine()) != null; ) {
      System.out.println("> " + line);
      cli.executeLine(line);
    }
    cli.awaitEvents();
    System.exit(0);
  }

  private static class Cli extends ZooKeeperMain {
    Cli(String[] args) throws Exception { super(args); }

    void checkConnection() throws Exception { zk.exists("/", false); }

    /** Callbacks run on the thread that prints watch events, so this one follows all of them. */
    void awaitEvents() throws InterruptedException {
      CountDownLatch done = new CountDownLatch(1);
      zk.sync("/", (code, path, context) -> done.countDown(), null);
      done.await();
    }
  }
}
