// The third-party tests that are not run, and why. The rule: a test that passes on ZooKeeper 3.9 must pass on Logloom,
// unless it needs a feature that Logloom leaves out.
//
// Not listed at all, and so not counted:
// - kazoo's tests that use no server (some connect to fixed addresses), its SASL tests, and its gevent and eventlet
//   variants of the client tests.
// - Curator's classes that embed an ensemble (`*Cluster`, CuratorCacheConsistency, LongNetworkPartition), patch the
//   embedded server (LeaderSelectorEdges), need TTL nodes (PersistentTtlNode) or use no server (LockInternals).

/** Reasons with the tests that they apply to. A name is that of a test, or of a class. */
export const exclusions: Readonly<Record<string, readonly string[]>> = {
  'needs reconfig, which Logloom leaves out': ['test_client.TestReconfig'],
  "imitates reconfig by writing /zookeeper/config as ZooKeeper's `superDigest` user": [
    'imps.TestFramework#testBackgroundConfigPathWithNamespace',
    'imps.TestWatcherRemovalManager#testEnsembleTracker',
  ],
  'needs read-only mode, which Logloom leaves out': ['test_connection.TestReadOnlyMode'],
  "needs the certificates of kazoo's own ensemble; the zkcli suite tests TLS": [
    'test_client.TestSSLClient',
  ],
  'needs an ensemble': [
    'test_client.TestClient#test_update_host_list',
    'recipes.cache.TestCuratorCacheEdges#testServerLoss',
  ],
  'assumes which of two threads runs first, and hangs otherwise, on ZooKeeper too': [
    'test_lock.KazooLockTests#test_rw_lock',
  ],
  'races with its own listener, which releases the test before it has counted all callbacks': [
    'recipes.leader.TestLeaderLatch#testCallbackNotifyLeader',
    'recipes.leader.TestLeaderLatch#testNoServerAtStart',
  ],
  "counts change events after a reconnect, in a race with the event from Curator's own re-read": [
    'recipes.shared.TestSharedCount#testDisconnectReconnectEventDoesNotFireValueWatcher',
  ],
  'is disabled by Curator': [
    'recipes.locks.TestInterProcessSemaphoreMutex#testReentrant',
    'recipes.locks.TestInterProcessSemaphoreMutex#testReentrant2Threads',
    'recipes.locks.TestInterProcessSemaphoreMutex#testReentrantSingleLock',
  ],
}

const excluded = new Set(Object.values(exclusions).flat())

export function isExcluded(name: string): boolean {
  return excluded.has(name) || excluded.has(name.split('#')[0] ?? '')
}
