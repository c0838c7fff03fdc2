package org.apache.zookeeper;

import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import org.apache.zookeeper.AsyncCallback.VoidCallback;
import org.apache.zookeeper.Watcher.Event.EventType;
import org.apache.zookeeper.Watcher.Event.KeeperState;

/**
 * Precedes the client's class of the same name on the classpath, to remove a race from Curator's tests. That class
 * queues the `Expired` event before it marks the client as closed. If Curator handles the event in between, it closes
 * the session on the server, and the ephemeral nodes are deleted before the session timeout that the tests expect.
 */
class ZooKeeperTestable implements Testable {
  private final ClientCnxn connection;

  ZooKeeperTestable(ClientCnxn connection) { this.connection = connection; }

  /** The event thread waits until all steps are done. */
  @Override
  public void injectSessionExpiration() {
    var injected = new CompletableFuture<Void>();
    connection.eventThread.queueCallback((VoidCallback) (code, path, context) -> injected.join(), 0, null, null);
    queueEvent(new WatchedEvent(EventType.None, KeeperState.Expired, null));
    connection.eventThread.queueEventOfDeath();
    connection.state = ZooKeeper.States.CLOSED;
    connection.sendThread.getClientCnxnSocket().onClosing();
    injected.complete(null);
  }

  @Override
  public void queueEvent(WatchedEvent event) { connection.eventThread.queueEvent(event); }

  @Override
  public void closeSocket() throws IOException { connection.sendThread.testableCloseSocket(); }
}
