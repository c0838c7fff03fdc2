import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.junit.platform.launcher.listeners.TestExecutionSummary;

/**
 * Lists or runs Curator's tests, and prints the lines that suite.ts expects.
 * Usage: CuratorTests list CLASS... | CuratorTests run CLASS#METHOD...
 */
public class CuratorTests {
  private static final String PACKAGE = "org.apache.curator.framework.";
  private static final Launcher launcher = LauncherFactory.create();

  public static void main(String[] args) {
    for (String name : List.of(args).subList(1, args.length)) {
      if (args[0].equals("list")) list(name);
      else run(name);
    }
    // Some tests leave threads running.
    System.exit(0);
  }

  private static LauncherDiscoveryRequestBuilder request(String className) {
    return LauncherDiscoveryRequestBuilder.request()
        .selectors(selectClass(PACKAGE + className))
        .configurationParameter("junit.jupiter.execution.timeout.default", "300 s");
  }

  private static void list(String className) {
    TestPlan plan = launcher.discover(request(className).build());
    for (var root : plan.getRoots())
      for (var test : plan.getDescendants(root))
        if (test.getSource().orElse(null) instanceof MethodSource method)
          System.out.println("TEST " + className + "#" + method.getMethodName());
  }

  private static void run(String name) {
    String[] parts = name.split("#");
    PostDiscoveryFilter filter = test -> FilterResult.includedIf(
        test.getSource().orElse(null) instanceof MethodSource method && method.getMethodName().equals(parts[1]));
    var listener = new SummaryGeneratingListener();
    // Some tests leave it set, and the next server would get it.
    System.clearProperty("znode.container.checkIntervalMs");
    launcher.execute(request(parts[0]).filters(filter).build(), listener);
    TestExecutionSummary summary = listener.getSummary();
    double seconds = (summary.getTimeFinished() - summary.getTimeStarted()) / 1000.0;
    String failure = !summary.getFailures().isEmpty() ? " " + describe(summary.getFailures().get(0).getException())
        : summary.getTestsSucceededCount() == 0 ? " skipped" : "";
    System.out.println("\nRESULT " + name + " " + seconds + failure);
  }

  /** The message on one line, and where the test was. */
  private static String describe(Throwable error) {
    String frames = Arrays.stream(error.getStackTrace())
        .filter(frame -> frame.getFileName() != null && frame.getFileName().contains("Test"))
        .filter(frame -> frame.getClassName().startsWith("org.apache.curator"))
        .map(frame -> frame.getFileName() + ":" + frame.getLineNumber())
        .collect(Collectors.joining(", "));
    return error.toString().replaceAll("\\s+", " ") + " at " + frames;
  }
}
