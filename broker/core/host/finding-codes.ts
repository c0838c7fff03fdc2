// The codes of all health findings. A code stands for one condition with one level and one runbook entry, and the
// finding's text adds the details. Operators alert on codes, so a released code is never renamed.
//
// docs/reference/health.md is generated from this table, and a test provokes each code on a broker.

import type { FindingLevel } from '../../../wire/health.ts'

export interface FindingDefinition {
  readonly level: FindingLevel
  /** What the finding means and what to do, in Markdown. Links are relative to docs/reference/. */
  readonly runbook: string
}

export type FindingCode = keyof typeof findingCodes

export const findingCodes = {
  // The broker
  BROKER_FAILED: {
    level: 'unavailable',
    runbook:
      'The broker has stopped after a fatal error, which its stderr shows. After a disk error, [check the ' +
      'disk](../operate/disks.md#a-hung-or-failing-disk). Then restart the broker.',
  },
  SHUTTING_DOWN: {
    level: 'unavailable',
    runbook: 'The broker is shutting down. Use another broker, or wait for its restart.',
  },
  BROKER_STALLED: {
    level: 'unavailable',
    runbook:
      'The broker cannot complete writes or reads, or cannot apply new log entries to its state. In a cluster, it ' +
      "may instead lack a two-way connection to a sequencer (a node that orders writes). Check this broker's " +
      '[disks](../operate/disks.md#a-hung-or-failing-disk), and its connections to the other nodes and the storage. ' +
      'It recovers by itself once the cause is removed. Meanwhile, a cluster [sends clients to other ' +
      'brokers](../operate/cluster.md#client-failover).',
  },
  TASK_FAILING: {
    level: 'degraded',
    runbook:
      'A maintenance task, such as retention, keeps failing. The finding names the task, the consequence and the ' +
      'error. Remove the cause; the task is retried automatically.',
  },
  STATE_NEAR_LIMIT: {
    level: 'degraded',
    runbook:
      'The number of groups, queues, streams or other items is near its ' +
      '[limit](limits.md#limits-that-a-long-run-reaches), at which no more can be created. Delete unused ones.',
  },
  STATE_MEMORY_LOW: {
    level: 'degraded',
    runbook:
      'Topics, groups, producers and other state take 80% of the ' +
      '[heap that they may use](../operate/capacity.md#memory-for-the-state). At 100%, new ones are rejected. Delete ' +
      'unused ones of the kind that the finding names, or give the broker more memory.',
  },
  UPGRADE_PENDING: {
    level: 'note',
    runbook:
      'A feature is unavailable until all nodes support its feature level. Finish the [upgrade](../../UPGRADING.md).',
  },
  READ_ONLY: {
    level: 'note',
    runbook:
      'The broker serves a log read-only, as in a [drill](../operate/mirror.md#rehearse). Send writes to the ' +
      'primary.',
  },
  READ_ONLY_OUTDATED: {
    level: 'degraded',
    runbook:
      'The broker that writes the log has deleted objects that this read-only broker still needs, so some reads ' +
      'fail. Restart the read-only broker to serve the current log.',
  },
  TRANSACTION_BLOCKING: {
    level: 'note',
    runbook:
      'An open transaction blocks readers of committed records. If its client is gone, run `logloom transaction ' +
      'abort`, or wait for its timeout.',
  },
  GROUP_RECORDS_EXPIRED: {
    level: 'note',
    runbook:
      'Retention or a trim has [deleted records](../develop/failures.md#expired-records) before a consumer group or ' +
      "a queue read them. Stop the group's members, and skip those records with `logloom group reset GROUP --to " +
      'shift:0`. A queue skips them when a worker runs. Then raise the retention, or add consumers.',
  },
  UNFINISHED_WORK_KEPT: {
    level: 'note',
    runbook:
      'Records or an idle group have outlived their retention, because [unfinished work ' +
      'stays](../develop/failures.md#unfinished-work-stays) until someone decides about it. A topic grows meanwhile. ' +
      'Finish the work, or give it up with the command that the finding names.',
  },
  RESTORE_ABANDONED: {
    level: 'note',
    runbook:
      'A `snapshot restore` or an `import` has stopped before its end. Its [hidden ' +
      'topics](../operate/erase.md#hidden-and-internal-topics) reserve their names and keep their records. Repeat ' +
      'the command to resume it, or discard it with the command that the finding names.',
  },

  // The log
  LOG_UNAVAILABLE: {
    level: 'unavailable',
    runbook:
      "The broker cannot append or find the log's tail. Start the nodes that are down, or restore the storage that " +
      'the finding names. The broker recovers by itself.',
  },
  LOGLET_MODULE_MISSING: {
    level: 'unavailable',
    runbook:
      'The log uses a custom loglet that this broker has not loaded. Add its module to `logletModules`, and restart ' +
      'the broker.',
  },
  LOG_NOT_OWNED: {
    level: 'degraded',
    runbook:
      'The storage backend records another owner of this log, such as a broker on a copy of this data directory. ' +
      'Decide which broker continues, and stop the other. See [copies and remote ' +
      'storage](../operate/backup.md#copies-and-remote-storage).',
  },
  DURABILITY_REDUCED: {
    level: 'note',
    runbook:
      'As configured, the log is in memory or is synced at intervals, so a crash can lose acked records. If that is ' +
      'not intended, [choose another loglet](../operate/switch.md#choose-a-loglet).',
  },
  LOG_VOLATILE: {
    level: 'degraded',
    runbook:
      'A part of a durable log is only in memory. Do not restart the broker. Run `logloom log switch` to a durable ' +
      'loglet, and wait until the records have been copied.',
  },
  SEGMENT_LOST: {
    level: 'degraded',
    runbook:
      'A segment of the log is gone, and consumers see a gap. Restore a [backup](../operate/backup.md), ' +
      'or accept the gap. The finding ends when the log is trimmed past the segment. If it says that a disk was ' +
      'rolled back, offsets were reused: follow [these ' +
      'steps](../operate/recover-cluster.md#a-disk-was-rolled-back).',
  },
  SEGMENT_TRUNCATED: {
    level: 'note',
    runbook:
      'A segment was sealed using only half of its replicas, and the other replicas hold later entries that are not ' +
      'part of the log. Normally those entries were never acknowledged, and no action is needed. If a [disk was ' +
      'rolled back](../operate/recover-cluster.md#a-disk-was-rolled-back), they may be ' +
      'acknowledged records, so back up the directories of the nodes that the finding names. The finding ends when ' +
      'the segment is trimmed or moved.',
  },
  LOG_CORRUPT: {
    level: 'degraded',
    runbook:
      'A read found a corrupt entry. Preserve the disks, run `logloom log verify`, and see ' +
      '[corruption](../operate/recover.md#corruption). The finding lasts until the broker restarts.',
  },
  CHAIN_NEAR_LIMIT: {
    level: 'degraded',
    runbook:
      'The number of segments in the log is near the [limit](limits.md#limits-that-a-long-run-reaches) at which ' +
      'switches and tiering stop. Reduce it as the finding describes.',
  },

  // Disks
  STORAGE_FULL: {
    level: 'unavailable',
    runbook:
      'Writes are rejected because the storage of the log or the state is full. Delete records or add space, as the ' +
      'finding says; no restart is needed. See [a full disk](../operate/disks.md#a-full-disk).',
  },
  STORAGE_LOW: {
    level: 'degraded',
    runbook:
      "This broker still accepts writes, but its data disk is nearly full, or a log directory or another node's " +
      'storage is full. Delete records or add space there. See [a full disk](../operate/disks.md#a-full-disk).',
  },
  CHECKPOINT_MISSING: {
    level: 'degraded',
    runbook:
      "The disk has no space for a checkpoint, so `state/store` is this node's only copy of the state. Do not " +
      'delete it. [Free up space](../operate/disks.md#the-state-on-a-full-disk) in the data directory.',
  },
  LOG_DIR_FAILING: {
    level: 'degraded',
    runbook:
      'A log directory is offline, hangs or returns errors. [Check its mount and the kernel ' +
      'log](../operate/disks.md#a-hung-or-failing-disk). If the disk is gone, [declare it ' +
      'lost](../operate/disks.md#a-lost-log-directory).',
  },

  // Storage backends and tiering
  BACKEND_UNRESPONSIVE: {
    level: 'degraded',
    runbook:
      'A [storage backend](../operate/backends.md) does not respond, or throttles the log. Restore the servers that ' +
      "the finding names, or raise this broker's quotas there.",
  },
  BACKEND_MISCONFIGURED: {
    level: 'degraded',
    runbook:
      'A setting of the Kafka cluster that stores the log can lose records. Restore the setting that the finding ' +
      'names. See [backends](../operate/backends.md).',
  },
  HISTORY_SHORTENED: {
    level: 'note',
    runbook:
      'Less of the past can be restored than the [history window](../operate/undo.md) asks for, because space was ' +
      'short, because of erasure, or because [the mirror has lost history](../operate/mirror.md#history). Add space, ' +
      'or set a shorter window. The finding ends once the window is whole again.',
  },
  RESTORE_RUNNING: {
    level: 'note',
    runbook:
      'A [restore](../operate/undo.md#restoring) is running or queued, and keeps the part of the log that it needs. ' +
      'It continues after a restart, and without the command that started it.',
  },
  RESTORE_BLOCKED: {
    level: 'degraded',
    runbook:
      'A [restore](../operate/undo.md#restoring) cannot continue, usually for lack of space or because the mirror ' +
      'is unreachable. It keeps its part of the log until it ends. Remove the cause, or cancel it. After a ' +
      'cancellation, a full disk may give up the history that it needed.',
  },
  TIERING_DELAYED: {
    level: 'note',
    runbook:
      'Tiering has a backlog that is not growing, or has been failing for less than a minute. No action is needed ' +
      'yet.',
  },
  TIERING_FAILING: {
    level: 'degraded',
    runbook:
      'Segments cannot be moved to `tierTo`, so they stay on the local disks. Repair the target or its credentials; ' +
      'tiering is retried automatically.',
  },
  TIERING_LAGGING: {
    level: 'degraded',
    runbook:
      'The log grows faster than it is tiered. Raise `logCleanerIoMaxBytesPerSecond`, or the bandwidth to the ' +
      'target.',
  },

  // The mirror
  MIRROR_BLOCKING: {
    level: 'unavailable',
    runbook:
      'With `--acks both`, writes wait for a mirror that does not respond. Repair it, or run `logloom log mirror ' +
      'pause` to continue without it. See [outages](../operate/mirror.md#outages).',
  },
  MIRROR_DIVERGED: {
    level: 'degraded',
    runbook:
      'The mirror has entries that this log lacks, for example because the log was restored from a backup. [Promote ' +
      'the mirror](../operate/mirror.md#promote), or run `logloom log mirror remove` and start a new mirror.',
  },
  MIRROR_PAUSED: {
    level: 'degraded',
    runbook:
      'The mirror is paused, so promoting it would lose all writes since the pause. Run `logloom log mirror resume`.',
  },
  MIRROR_FAILING: {
    level: 'degraded',
    runbook:
      'The mirror cannot be written. `logloom log mirror` shows the error. Repair the bucket or its credentials, or ' +
      'replace the mirror.',
  },
  MIRROR_DAMAGED: {
    level: 'degraded',
    runbook:
      'Objects of the mirror were deleted, so a promotion may fail. The brokers copy them again, unless the mirror ' +
      "is paused. Check the bucket's lifecycle rules.",
  },
  MIRROR_LOSING_OBJECTS: {
    level: 'degraded',
    runbook:
      'The mirror has lost objects more than once, most recently within the last 48 hours. Remove the lifecycle ' +
      'rule or the script that deletes them, then run `logloom log mirror forget` to dismiss the finding.',
  },
  MIRROR_REPAIRED: {
    level: 'note',
    runbook:
      'The mirror had lost objects, and is complete again. Find out what deleted them, then run `logloom log mirror ' +
      'forget` to dismiss the finding.',
  },
  MIRROR_LAGGING: {
    level: 'degraded',
    runbook:
      'The mirror is far behind or is being seeded again, so a promotion would lose recent writes. Check the bucket ' +
      'and the bandwidth to it.',
  },
  MIRROR_CATCHING_UP: {
    level: 'note',
    runbook:
      'The mirror is still copying the log. A new mirror cannot be promoted until its initial copy (seeding) is ' +
      'complete. With `--acks both`, writes are acknowledged without the mirror until it has caught up. `logloom ' +
      'log mirror` shows the progress.',
  },
  MIRROR_NOT_NOTIFIED: {
    level: 'degraded',
    runbook:
      'Writes are acknowledged without waiting for the mirror, but the broker could not record that in the bucket. ' +
      'The mirror therefore still looks synchronous, although it may lack acknowledged writes. Restore access to ' +
      'the bucket. Until then, a promotion [needs `--assume-loss`](../operate/mirror.md#outages), or offsets are ' +
      'reused.',
  },
  FORMER_MIRROR_NOT_NOTIFIED: {
    level: 'note',
    runbook:
      'A mirror was removed, but the broker could not record that in its bucket. The mirror therefore still looks ' +
      'synchronous, and promoting it [needs `--assume-loss`](../operate/mirror.md#outages). Restore access to the ' +
      'bucket or, if it no longer exists, run `logloom log mirror forget`.',
  },

  // Cluster nodes
  NODE_REMOVED: {
    level: 'unavailable',
    runbook:
      'This node has been removed from the cluster, or is being removed. Use another broker, and stop this one or ' +
      '[add it again](../operate/cluster.md#add-replace-and-remove-nodes).',
  },
  NODE_UNREACHABLE: {
    level: 'degraded',
    runbook:
      'A node is down, or this one cannot connect to it. Start it or repair the link, and [replace ' +
      'it](../operate/cluster.md#add-replace-and-remove-nodes) only if it is lost. Stop no other node until then.',
  },
  LINK_BROKEN: {
    level: 'degraded',
    runbook:
      'Two nodes are running, but one cannot connect to the other. The text has the direction and the error. Check ' +
      'firewalls, DNS, `peerHost` and the MTU, and remove neither node. The log [avoids the ' +
      'link](../operate/network-faults.md).',
  },
  LINK_SLOW: {
    level: 'degraded',
    runbook:
      'A link is [much slower](../operate/network-faults.md#slow-links) than the others, and its load does not ' +
      'explain that. Check it for packet loss, delay and a low bandwidth. If all such links end at one node, check ' +
      'its interface and CPU.',
  },
  LINK_DISTANT: {
    level: 'note',
    runbook:
      'A link has had a much longer round trip than the others since both nodes started. That is expected for a ' +
      'node in another region. Otherwise, treat it as `LINK_SLOW`.',
  },
  NODE_SUSPECT: {
    level: 'note',
    runbook:
      'A node or its links have failed repeatedly, so it is on [probation](../operate/network-faults.md#probation). ' +
      'It still stores replicas and serves clients, but the cluster avoids using it as a sequencer (a node that ' +
      "orders writes). The probation ends by itself if the node stays healthy. Look for the cause in the node's " +
      'stderr and its network.',
  },
  DISK_SLOW: {
    level: 'degraded',
    runbook:
      "A disk is [much slower](../operate/disks.md#faulty-disks-in-a-cluster) than the other nodes' disks, and the " +
      "log's load does not explain that. Check it with `iostat -x` for other users, and check the volume's limits " +
      'and the kernel log. If the finding says that it limits the log, repair or replace it, or add a node that can ' +
      'take its replicas.',
  },
  DISK_SUSPECT: {
    level: 'note',
    runbook:
      'A disk was hung, slow or full, and works again. New segments prefer other disks until its ' +
      '[probation](../operate/disks.md#faulty-disks-in-a-cluster) has ended, which needs no action. If the note ' +
      "keeps returning, check the node's kernel log, or replace the disk.",
  },
  MEMBERSHIP_CHANGING: {
    level: 'note',
    runbook:
      'A node is expected to join, is draining, or is about to be removed. The finding names the command that ' +
      '[completes the change](../operate/cluster.md#add-replace-and-remove-nodes), if one is needed.',
  },
  CLUSTER_MOVED: {
    level: 'note',
    runbook:
      'The cluster has moved to a [bucket](../operate/buckets.md). Restart this node with the `--storage` flag that ' +
      'the finding shows.',
  },
  QUORUM_LOST: {
    level: 'unavailable',
    runbook:
      'Too many data directories were lost, and nothing can be appended. Preserve the remaining ones, and follow ' +
      'the [manual recovery](../operate/recover-cluster.md#two-of-three-data-directories-are-lost).',
  },
  METASTORE_UNAVAILABLE: {
    level: 'degraded',
    runbook:
      'The metastore is unreachable or has no quorum, so the log cannot fail over or be switched. Restore access, ' +
      'or start the nodes that are down. If their data directories are lost, follow the [manual ' +
      'recovery](../operate/recover-cluster.md#two-of-three-data-directories-are-lost).',
  },
  NODE_RECOVERING: {
    level: 'degraded',
    runbook:
      'A node that is new, has lost its disk, or was ' +
      '[restored](../operate/recover-cluster.md#a-node-is-restored-from-a-backup) does not count in the quorums yet. ' +
      'Start any nodes that are down, and stop none until `logloom health --wait` succeeds.',
  },
  LOSS_ACCEPTED: {
    level: 'note',
    runbook:
      'The log has continued from [restored nodes](../operate/recover-cluster.md#a-node-is-restored-from-a-backup), ' +
      'so acknowledged records may be lost, and offsets have jumped. Remove `--assume-loss` from the flags. A node ' +
      'that was absent may [stop when it returns](../operate/recover-cluster.md#a-node-has-diverged). The finding ' +
      'ends after a day.',
  },
  ADMIN_TOKEN_MISMATCH: {
    level: 'note',
    runbook:
      "The nodes have different admin tokens, so a token works on only some of them. Copy one node's [token " +
      'file](../operate/security.md#files) to the others, and restart them.',
  },

  // Replicas
  UNDER_REPLICATED: {
    level: 'degraded',
    runbook:
      'Some records have fewer replicas than they should. Stop no other node. The ' +
      '[repair](../operate/cluster.md#repair) is automatic, unless the finding asks for a node or for disk space.',
  },
  REPAIR_RUNNING: {
    level: 'note',
    runbook:
      'Replicas are being [repaired](../operate/cluster.md#repair). The finding shows how much is left to copy.',
  },
  REPLICA_DAMAGED: {
    level: 'degraded',
    runbook:
      'A replica is corrupt or cannot be opened. It is [repaired](../operate/cluster.md#repair) if the others are ' +
      "intact. Check that node's disks, and replace them if it happens again.",
  },
  REPLICAS_MISPLACED: {
    level: 'degraded',
    runbook:
      'Replicas share a rack, or are on nodes without the required [label](../operate/cluster.md#racks-and-labels). ' +
      'They move automatically once suitable nodes are up. Do not stop a rack until then.',
  },
  RACKS_INSUFFICIENT: {
    level: 'note',
    runbook:
      'The cluster may not survive the loss of a [rack](../operate/cluster.md#racks-and-labels). Set `--rack` on ' +
      'every node, and add nodes in other racks.',
  },

  // Clocks
  CLOCK_JUMP_WAIT: {
    level: 'note',
    runbook:
      'The clock has jumped, or the machine was off. Since the clock may be wrong, the broker waits a day before it ' +
      'deletes data that has expired because of the jump. Meanwhile, applications hide their expired data, such ' +
      'as rows and streams. Scheduled work that the jump has made due runs after 3 minutes. [Check the ' +
      'clock](../operate/clocks.md#after-a-clock-jump), and correct it if it is wrong. If it is right, the wait ends ' +
      'by itself, or you can run `logloom log confirm-time` to delete the expired data now.',
  },
  CLOCK_BEHIND_LOG: {
    level: 'degraded',
    runbook:
      "This read-only broker's [clock](../operate/clocks.md) is behind the time recorded in the log, so rows expire " +
      'late on this broker. Correct its clock, or the clocks of the brokers that write the log.',
  },
  CLOCK_OVERRULED: {
    level: 'degraded',
    runbook:
      "This machine's [clock](../operate/clocks.md#clocks-in-a-cluster) differs from the clocks of most nodes, so " +
      'the broker uses their time instead. Correct the clock; no restart is needed.',
  },
  CLOCK_UNDECIDED: {
    level: 'degraded',
    runbook:
      'A clock has jumped, but the cluster has not accepted the new time, because no [majority of the ' +
      'nodes](../operate/clocks.md#clocks-in-a-cluster) agrees on it or an upgrade is unfinished. Correct the ' +
      'clocks, or run `logloom log confirm-time` on a broker whose clock is right.',
  },
  CLOCK_SKEW: {
    level: 'degraded',
    runbook:
      'The [clocks](../operate/clocks.md#clocks-in-a-cluster) of two nodes differ. Synchronize them, for example ' +
      'with NTP.',
  },

  // Certificates
  CERTIFICATE_RENEWAL_DUE: {
    level: 'note',
    runbook:
      'A certificate is nearing its expiry. Replace the certificate and key files; the broker reloads them.',
  },
  CERTIFICATE_EXPIRING: {
    level: 'degraded',
    runbook:
      'A certificate has expired or is about to. Replace the certificate and key files now; the broker reloads ' +
      'them. For a CA certificate, see [replacing the CA](../operate/security.md#replacing-the-ca).',
  },
  CERTIFICATE_INVALID: {
    level: 'degraded',
    runbook:
      'The certificate files cannot be loaded, or their chain is invalid. [Replace ' +
      'them](../operate/security.md#renewing-the-certificate) before the next restart.',
  },
  PEER_TLS_FAILING: {
    level: 'degraded',
    runbook:
      'New TLS connections to another node fail, although existing ones still work. Before either node restarts, ' +
      'make sure that `peerTlsCaFile` on each contains the CAs of both. See [replacing the ' +
      'CA](../operate/security.md#replacing-the-ca).',
  },

  // Applications
  TABLE_CHANGELOG_LOST: {
    level: 'degraded',
    runbook:
      'The changelog of a table has [lost records](../operate/recover.md#a-corrupt-table), so snapshots would lack ' +
      'rows. Keep a writable broker running until it has written those rows to the changelog again.',
  },
  TIME_ZONES_OUTDATED: {
    level: 'note',
    runbook:
      "Node's time zone data is outdated, so a cron schedule may run at the wrong hour. Run the broker on the " +
      'latest Node LTS release.',
  },
  PROOF_HASHING_STOPPED: {
    level: 'degraded',
    runbook:
      'A [verifiable topic](../develop/verifiable.md) is not being hashed, because the log is not durable or records ' +
      'cannot be read. Switch to a durable loglet, or repair the storage. If records are lost, run `logloom proof ' +
      'reset`.',
  },
  PROOF_SIGNING_FAILING: {
    level: 'degraded',
    runbook:
      'This broker cannot sign the checkpoints of [verifiable topics](../develop/verifiable.md). Give it the same ' +
      'signing key as the other brokers.',
  },
  ZOOKEEPER_RESTORE_UNFINISHED: {
    level: 'degraded',
    runbook:
      '[ZooKeeper](../develop/zookeeper.md) clients cannot connect while a restore is unfinished. Finish or drop the ' +
      'restore that the finding names.',
  },
  ZOOKEEPER_NEAR_LIMIT: {
    level: 'degraded',
    runbook:
      'The [ZooKeeper](../develop/zookeeper.md) nodes are near their size limit. Delete some, or raise the setting ' +
      'that the finding names on all brokers.',
  },
} as const satisfies Record<string, FindingDefinition>
