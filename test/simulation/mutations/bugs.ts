// Planted bugs for mutation testing: each is one change to the production code that the simulation must detect. `find`
// must match exactly once, so update an entry when its code changes.

import { assertionBugs } from './assertion-bugs.ts'
import { diskBugs } from './disk-bugs.ts'
import { engineBugs } from './engine-bugs.ts'
import { historyBugs } from './history-bugs.ts'
import { kafkaBugs } from './kafka-bugs.ts'
import { limitBugs } from './limit-bugs.ts'
import { mirrorBugs } from './mirror-bugs.ts'
import { networkBugs } from './network-bugs.ts'
import { operatorBugs } from './operator-bugs.ts'
import { procedureBugs } from './procedure-bugs.ts'
import { restoreBugs } from './restore-bugs.ts'
import { serviceBugs } from './service-bugs.ts'
import { spaceBugs } from './space-bugs.ts'
import { zookeeperServerBugs } from './zookeeper-server-bugs.ts'

export interface PlantedBug {
  readonly name: string
  /** Relative to the root of the repository. */
  readonly file: string
  readonly find: string
  readonly replace: string
  /** The scenario that must detect it: a key of `scenarios`. */
  readonly scenario: string
  /** A test file that must detect it instead, because the scenario reaches the necessary state too rarely. */
  readonly test?: string
  /** A part of the message with which the scenario must fail. */
  readonly failure?: string
  /** Its seeds lower limits. Those of the other bugs do not, so a new limit does not change which seed finds them. */
  readonly lowersLimits?: true
}

export const plantedBugs: readonly PlantedBug[] = [
  ...assertionBugs,
  ...historyBugs,
  ...kafkaBugs,
  ...limitBugs,
  ...mirrorBugs,
  ...restoreBugs,
  ...serviceBugs,
  ...zookeeperServerBugs,
  {
    name: 'blocks: an absent block counts as the tail although many blocks follow it',
    file: 'loglets/block/inspect.ts',
    find: 'for (const next of later) {',
    replace: 'for (const next of later.slice(0, 0)) {',
    scenario: 'bucket',
  },
  ...engineBugs,
  ...spaceBugs,
  ...networkBugs,
  ...diskBugs,
  ...operatorBugs,
  ...procedureBugs,
  {
    name: 'file: acks before the sync',
    file: 'loglets/file/appender.ts',
    find: `        await this.file.datasync()`,
    replace: `        for (const { items, positions } of groups)
          items.forEach((item, i) => item.resolve(positions[i] as Position))
        await this.file.datasync()`,
    scenario: 'log',
  },
  {
    name: 'file: no sync after a plain write',
    file: 'loglets/file/appender.ts',
    find: `        await this.file.datasync()`,
    replace: `        await Promise.resolve()`,
    scenario: 'log',
  },
  {
    name: 'file: the tail moves before the write',
    file: 'loglets/file/appender.ts',
    find: `await file.write(group.buffers, this.written.end)`,
    replace: `this.options.onDurable(group.after.next, group.after.sealed)
      await file.write(group.buffers, this.written.end)`,
    scenario: 'log',
  },
  {
    name: 'file: a sync acks what was written after it began',
    file: 'loglets/file/appender.ts',
    find: `this.settle(groups)`,
    replace: `this.settle([...groups, ...this.takeWaiting()])`,
    scenario: 'log',
  },
  {
    name: 'file,sync: the first entries after an idle period are not synced before their ack',
    file: 'loglets/file/appender.ts',
    find: `this.durable.end > this.watermarkEnd &&`,
    replace: ``,
    scenario: 'interval',
  },
  {
    name: 'file,sync: a power loss is treated as a process crash',
    file: 'loglets/file/file-provider.ts',
    find: `return boot === undefined || (await readBootId(disk, directory)) !== boot`,
    replace: `return boot === undefined`,
    scenario: 'interval',
  },
  {
    name: 'file,sync: the stored state includes entries that a power loss drops',
    file: 'broker/core/engine/persister.ts',
    find: `await changes.before?.()`,
    replace: ``,
    scenario: 'interval',
  },
  {
    name: 'native,sync: a replica that lost its tail votes as if intact',
    file: 'loglets/native/sealed-end.ts',
    find: `if (!responses.some(({ value }) => value.cut))`,
    replace: `if (true as boolean)`,
    scenario: 'brokers-interval',
  },
  {
    name: 'file: appends continue after the seal',
    file: 'loglets/file/appender.ts',
    find: `if (this.sealing && target?.repair !== true)`,
    replace: `if (false as boolean)`,
    scenario: 'log',
  },
  {
    name: 'file: reports sealed before appends in flight are settled',
    file: 'loglets/file/appender.ts',
    find: `await this.enqueue(recordType.seal, [], 0, undefined)`,
    replace: `this.options.onDurable(this.durable.next, true)
      await this.enqueue(recordType.seal, [], 0, undefined)`,
    scenario: 'log',
  },
  {
    name: 'file: recovery truncates acked entries after the last watermark',
    file: 'loglets/file/repair.ts',
    find: `if (suffix.length === 0) {`,
    replace: `if (true as boolean) {`,
    scenario: 'log',
  },
  {
    name: 'file: recovery trusts the page cache',
    file: 'loglets/file/repair.ts',
    find: `await file.datasync()
    const crc = await writeWatermark(file, { end, next, lastCrc, salt })`,
    replace: `const crc = undefined as number | undefined`,
    scenario: 'log',
  },
  {
    name: 'file: recovery trusts names that were never synced',
    file: 'loglets/file/file-provider.ts',
    find: `await disk.syncDir(directory)
    const trimPoint`,
    replace: `const trimPoint`,
    scenario: 'log',
    test: 'test/loglets/file/rolls.test.ts',
  },
  {
    name: 'striped: the tail is the furthest stripe, not the nearest hole',
    file: 'loglets/striped/stripe-map.ts',
    find: `if (at < tail) tail = at`,
    replace: `if (i === 0 || at > tail) tail = at`,
    scenario: 'log',
  },
  {
    name: 'striped: a repair forgets the stripe unit',
    file: 'broker/cluster/repair/repairer.ts',
    find: `encodePlacement({ ...plan.leaf,`,
    replace: `encodePlacement({ ...plan.leaf, stripeUnit: 1,`,
    scenario: 'operator',
  },
  {
    name: 'striped: acks without waiting for earlier positions',
    file: 'loglets/striped/striped-loglet.ts',
    find: `this.pending.add(at, caller, now + Math.min(bulkFillDelayMsMax.unknown, this.bulkAppendMs))`,
    replace: `caller.resolve(position(at))`,
    scenario: 'log',
  },
  {
    name: 'striped: the tail is read before all stripes are sealed',
    file: 'loglets/striped/striped-loglet.ts',
    find: `await Promise.all(
      this.stripes.map(async loglet => {
        await loglet.seal()
        this.onStripeSealed()
      }),
    )
    let states: readonly TailState[]
    do states = await Promise.all(this.stripes.map(loglet => loglet.checkTail()))
    while (!states.every(state => state.sealed))`,
    replace: `const states = await Promise.all(this.stripes.map(loglet => loglet.checkTail()))
    await Promise.all(this.stripes.map(loglet => loglet.seal()))
    this.onStripeSealed()`,
    scenario: 'log',
  },
  {
    name: 'striped: one sealed stripe is enough',
    file: 'loglets/striped/striped-loglet.ts',
    find: `await Promise.all(
      this.stripes.map(async loglet => {
        await loglet.seal()
        this.onStripeSealed()
      }),
    )
    let states: readonly TailState[]
    do states = await Promise.all(this.stripes.map(loglet => loglet.checkTail()))
    while (!states.every(state => state.sealed))`,
    replace: `await (this.stripes[0] as Loglet).seal()
    this.onStripeSealed()
    const states = await Promise.all(this.stripes.map(loglet => loglet.checkTail()))`,
    scenario: 'log',
  },
  {
    name: 'memory: appends continue after the seal',
    file: 'loglets/memory/memory-loglet.ts',
    find: `if (store.sealed)
      return Promise.reject`,
    replace: `if (false as boolean)
      return Promise.reject`,
    scenario: 'log',
  },
  {
    name: 'metastore: writes without comparing the version',
    file: 'loglets/metastore/file.ts',
    find: `if (version !== expectedVersion) return { ok: false, version, value: found }
      this.isSynced = false
      await replaceFile(this.disk, this.dir, fileName, encode(value, next))`,
    replace: `this.isSynced = found === undefined
      await replaceFile(this.disk, this.dir, fileName, encode(value, next))`,
    scenario: 'log',
  },
  {
    name: 'metastore: the new content is not synced',
    file: 'loglets/metastore/atomic-file.ts',
    find: `await file.datasync()`,
    replace: ``,
    scenario: 'log',
  },
  {
    name: 'metastore: the rename is not synced',
    file: 'loglets/metastore/atomic-file.ts',
    find: `await disk.rename(temporary, path)
  await disk.syncDir(dir)`,
    replace: `await disk.rename(temporary, path)`,
    scenario: 'log',
  },
  {
    name: 'reconfigure: takes the tail before the seal',
    file: 'loglets/virtual-log/reconfigure.ts',
    find: `for (;;) {
    await loglet.seal()
    const state = await loglet.checkTail()
    if (state.sealed) return state
  }`,
    replace: `const state = await loglet.checkTail()
  await loglet.seal()
  return state`,
    scenario: 'log',
  },
  {
    name: 'virtual log: trusts a sealed tail before the chain moved',
    file: 'loglets/virtual-log/virtual-log.ts',
    find: `if (state !== undefined && !state.sealed) return state.tail`,
    replace: `if (state !== undefined) return state.tail`,
    scenario: 'log',
  },
  {
    name: 'virtual log: reads past the end of a segment',
    file: 'loglets/virtual-log/segment.ts',
    find: `const limit = lsn(Math.min(to, segment.end ?? to))`,
    replace: `const limit = to`,
    scenario: 'log',
  },
  {
    name: 'sessions: a later sequence takes effect first',
    file: 'broker/core/state/sessions.ts',
    find: `if (sequence === session.next) return session`,
    replace: `if (sequence >= session.next) {
      session.next = sequence
      return session
    }`,
    scenario: 'broker',
  },
  {
    name: 'sessions: duplicates take effect again',
    file: 'broker/core/state/sessions.ts',
    find: `if (sequence === session.next) return session`,
    replace: `if (sequence <= session.next) {
      session.next = Math.max(session.next, sequence)
      if (sequence < session.next) session.next--
      return session
    }`,
    scenario: 'broker',
  },
  {
    name: 'sessions: held-back entries are forgotten by a restart',
    file: 'broker/core/state/sessions.ts',
    find: `const h = [...held].map(([sequence, { lsn, entry }]) => [sequence, lsn, joinBytes(entry.head)])`,
    replace: `const h = held.size < 0 ? [[0, 0, joinBytes([])]] : []`,
    scenario: 'broker',
  },
  {
    name: 'producers: a retried request is appended again',
    file: 'broker/core/state/producers/producers.ts',
    find: `if (identity.sequence !== lane.next) {`,
    replace: `if (identity.sequence > lane.next) {`,
    scenario: 'broker',
  },
  {
    name: 'producers: rejections are not recorded',
    file: 'broker/core/state/producers/producers.ts',
    find: `lane.record(identity.sequence, count, decision)`,
    replace: `if (decision.ok) lane.record(identity.sequence, count, decision)`,
    scenario: 'broker',
  },
  {
    name: 'producers: lanes are not stored',
    file: 'broker/core/state/producers/producers.ts',
    find: `if (target !== 'command') this.lanes.markDirty(lane)`,
    replace: ``,
    scenario: 'broker',
  },
  {
    name: 'state: a lost range does not raise the offsets',
    file: 'broker/core/state/history/recover.ts',
    find: 'appendJump(partition, span,',
    replace: 'appendJump(partition, 0,',
    scenario: 'broker',
  },
  {
    name: 'cleaning: a batch is replaced although its location changed',
    file: 'broker/core/state/topics/moved-batches.ts',
    find: `if (!isExpected) return`,
    replace: ``,
    scenario: 'brokers',
  },
  {
    name: 'cleaning: an incomplete pass counts',
    file: 'broker/core/maintenance/cleaner/mover.ts',
    find: `return moves.length === 0 || (await proposeMoves(options, moves)) === moves.length`,
    replace: `if (moves.length > 0) await proposeMoves(options, moves)
      return true`,
    scenario: 'brokers',
  },
  {
    name: 'cleaning: unstored locations are ignored',
    file: 'broker/core/state/state-machine.ts',
    find: `return Math.min(this.appliedLsn, heldFrom, this.topics.locations.completeBelow)`,
    replace: `return Math.min(this.appliedLsn, heldFrom)`,
    scenario: 'brokers',
    test: 'test/broker/core/maintenance/cleaner/relocation.test.ts',
  },
  {
    name: 'state: conditions are checked after the append',
    file: 'broker/core/state/topics/append-machine.ts',
    find: `if (actual === expected) return undefined`,
    replace: `if (actual >= expected) return undefined`,
    scenario: 'broker',
  },
  {
    name: 'state: stores one position more than was applied',
    file: 'broker/core/state/state-machine.ts',
    find: `: this.finalized,
        applied: this.appliedLsn,`,
    replace: `: this.finalized,
        applied: this.appliedLsn + 1,`,
    scenario: 'broker',
  },
  {
    name: 'striped: a sealed stripe counts as committed',
    file: 'loglets/striped/striped-loglet.ts',
    find: `return sealed ? 0 : tail`,
    replace: `return sealed || tail >= 0 ? tail : 0`,
    scenario: 'cluster',
    test: 'test/loglets/striped.test.ts',
  },
  {
    name: 'native: a duplicate is acked before the seal is checked',
    file: 'loglets/native/replica.ts',
    find: `      if (this.sealing) return 'sealed'
`,
    replace: `      if (this.sealing && at >= this.local.tail) return 'sealed'
`,
    scenario: 'cluster',
    test: 'test/loglets/native/replica.test.ts',
  },
  {
    name: 'native: a log server accepts an entry out of order',
    file: 'loglets/native/replica.ts',
    find: `if (at > Math.max(this.staged, this.known.tail)) return 'gap'`,
    replace: `if (at < 0) return 'gap'`,
    scenario: 'cluster',
  },
  {
    name: 'native: one log server is a quorum',
    file: 'loglets/majority.ts',
    find: `return Math.floor(count / 2) + 1`,
    replace: `return count > 0 ? 1 : 0`,
    scenario: 'cluster',
  },
  {
    name: 'native: the sequencer acks at the first server',
    file: 'loglets/native/sequencer.ts',
    find: `tails[this.quorum - 1]`,
    replace: `tails[0]`,
    scenario: 'cluster',
  },
  {
    name: 'native: a log server acks before its sync',
    file: 'loglets/native/replica.ts',
    find: `if (this.local.tail >= end) done('stored')`,
    replace: `if (this.staged >= end) done('stored')`,
    scenario: 'cluster',
  },
  {
    name: 'native: a stream reports its appends in flight as refused when it breaks',
    file: 'loglets/native/append-client.ts',
    find: `this.reset(this.unavailableError(error))`,
    replace: `this.reset(new LogletRefusedError('backlog', error.message))`,
    scenario: 'cluster',
  },
  {
    name: 'native: a new link continues after the messages that the old one lost',
    file: 'loglets/native/server-stream.ts',
    find: `    this.sent = this.acked
`,
    replace: `    this.acked = this.sent
`,
    scenario: 'cluster',
  },
  {
    name: 'native: a reference goes to every log server that resolves references',
    file: 'loglets/native/replica-link.ts',
    find: `origin?.node !== node || origin.incarnation !== offer.incarnation`,
    replace: `origin === undefined`,
    scenario: 'cluster',
  },
  {
    name: 'native: each client numbers its requests itself, so a reference may name the entry of another',
    file: 'loglets/native/append-client.ts',
    find: `sentEntries?.nextRequest() ?? this.nextRequest`,
    replace: `this.nextRequest`,
    scenario: 'cluster',
    test: 'test/loglets/native/references.test.ts',
  },
  {
    name: 'native: a new link repeats a reference that the log server cannot resolve',
    file: 'loglets/native/replica-link.ts',
    find: `offer === undefined || at < offer.from`,
    replace: `offer === undefined`,
    scenario: 'cluster',
    test: 'test/loglets/native/references.test.ts',
  },
  {
    name: 'native: a replica pushes the tail that it has received, not the committed one',
    file: 'loglets/native/store-session.ts',
    find: `replica.observeKnownTail(knownTail)`,
    replace: `replica.observeKnownTail(Math.max(knownTail, at + entries.length))`,
    scenario: 'cluster',
  },
  {
    name: 'file: a small group is written without a sync',
    file: 'loglets/file/appender.ts',
    find: `file.writeDurably?.(buffers, this.written.end)`,
    replace: `file.write(buffers, this.written.end)`,
    scenario: 'log',
  },
  {
    name: 'paxos: a prepared ballot is used for a later instance',
    file: 'loglets/metastore/paxos/paxos-metastore.ts',
    find: `early?.instance === known.instance ?`,
    replace: `early !== undefined ?`,
    scenario: 'register',
  },
  {
    name: 'native: appends continue after the seal',
    file: 'loglets/native/replica.ts',
    find: `this.sealing = true
    try {
      await this.loglet.seal()`,
    replace: `try {
      await Promise.resolve()`,
    scenario: 'cluster',
  },
  {
    name: 'native: checkTail trusts the lowest sealed tail',
    file: 'loglets/native/repair.ts',
    find: `const tail = Math.max(...responses.map(({ value }) => value.tail))`,
    replace: `const tail = Math.min(...responses.map(({ value }) => value.tail))`,
    scenario: 'cluster',
  },
  {
    name: 'native: a seal without a repair ends at the lowest tail',
    file: 'loglets/native/sealed-end.ts',
    find: `states.every(agrees) ? { tail: position(tail),`,
    replace: `states.every(agrees) ? { tail: position(states[0]?.tail ?? 0),`,
    scenario: 'cluster',
  },
  {
    name: 'native: checkTail repairs nothing',
    file: 'loglets/native/repair.ts',
    find: `.filter(({ value }) => value.tail < tail)`,
    replace: `.filter(({ value }) => value.tail < 0)`,
    scenario: 'cluster',
    test: 'test/loglets/native/failures.test.ts',
  },
  {
    name: 'native: the open tail is the highest one',
    file: 'loglets/native/find-tail.ts',
    find: `if (isCommitted(context, responses, target)) return`,
    replace: `if (isCommitted(context, responses, target) || target > 0) return`,
    scenario: 'cluster',
  },
  {
    name: 'native: the open tail is read from half of the servers',
    file: 'loglets/native/find-tail.ts',
    find: `    requireMajority(context, responses)`,
    replace: ``,
    test: 'test/loglets/native/even-replicas.test.ts',
    scenario: 'cluster',
  },
  {
    name: 'native quorums: a seal needs one server too few',
    file: 'loglets/native/seal.ts',
    find: `fallbackResponses: sealQuorum(context.placement.servers.length),`,
    replace: `minResponses: Math.max(1, sealQuorum(context.placement.servers.length) - 1),`,
    scenario: 'cluster',
  },
  {
    name: 'native quorums: half of the servers commit an entry',
    file: 'loglets/native/sequencer.ts',
    find: `majority(placement.servers.length)`,
    replace: `Math.ceil(placement.servers.length / 2)`,
    scenario: 'quorums',
    test: 'test/loglets/native/even-replicas.test.ts',
  },
  {
    name: 'native quorums: half of the servers cannot seal',
    file: 'loglets/native/seal.ts',
    find: `fallbackResponses: sealQuorum(context.placement.servers.length),`,
    replace: ``,
    scenario: 'quorums',
  },
  {
    name: 'native quorums: a new replica set leaves out the absent servers',
    file: 'loglets/native/replica-sets.ts',
    find: `Math.min(policy.replicas, live.length + absent.length)`,
    replace: `Math.min(policy.replicas, live.length)`,
    scenario: 'quorums',
  },
  {
    name: 'native: a seal is forgotten when later repairs move to their own file',
    file: 'loglets/file/repair.ts',
    find: `sealed && !hasSeal ? [seal, ...suffix] : suffix`,
    replace: `suffix`,
    scenario: 'cluster',
    test: 'test/loglets/native/replica.test.ts',
  },
  {
    name: 'native: a provisional tail is reported as committed',
    file: 'loglets/native/native-loglet.ts',
    find: `if (state.sealed) this.learnSeal(state.tail)
    else this.commit(state.tail)`,
    replace: `this.commit(state.tail)
    if (state.sealed) this.learnSeal(state.tail)`,
    scenario: 'cluster',
    test: 'test/loglets/native/failures.test.ts',
  },
  {
    name: 'native: a duplicated request is appended twice',
    file: 'loglets/request-deduplicator.ts',
    find: `return requests.getOrInsertComputed(request, run)`,
    replace: `return run()`,
    scenario: 'cluster',
  },
  {
    name: 'paxos: a vote is sent before it is synced',
    file: 'loglets/metastore/paxos/acceptor.ts',
    find: `await replaceFile(disk, dir, fileName, [new TextEncoder().encode(text)])`,
    replace: `void replaceFile(disk, dir, fileName, [new TextEncoder().encode(text)]).catch(() => {})`,
    scenario: 'register',
  },
  {
    name: 'paxos: a proposer ignores what others have accepted',
    file: 'loglets/metastore/paxos/paxos-metastore.ts',
    find: `const record = accepted?.record ?? proposal`,
    replace: `const record = proposal ?? accepted?.record`,
    scenario: 'register',
  },
  {
    name: 'paxos: an acceptor votes below its promise',
    file: 'loglets/metastore/paxos/acceptor.ts',
    find: `if (isBelow(ballot, state.promised)) return`,
    replace: `if (status === 'promised' && isBelow(ballot, state.promised)) return`,
    scenario: 'register',
  },
  {
    name: 'paxos: one node is a quorum',
    file: 'loglets/majority.ts',
    find: `return Math.floor(count / 2) + 1`,
    replace: `return count > 0 ? 1 : 0`,
    scenario: 'register',
  },
  {
    name: 'paxos: a read does not finish what may have been decided',
    file: 'loglets/metastore/paxos/paxos-metastore.ts',
    find: `if (replies.every(reply => reply.accepted === undefined))`,
    replace: `if (replies.length > 0)`,
    scenario: 'register',
  },
  {
    name: 'brokers: a broker that fails while opening its session hangs',
    file: 'broker/core/engine/proposer.ts',
    find: `    this.opened?.reject(error)\n`,
    replace: ``,
    scenario: 'brokers',
  },
  {
    name: 'brokers: a state that ends before the log starts is used',
    file: 'broker/core/engine/checkpoints/load-state.ts',
    find: `  const isBehind = (): boolean => machine.applied < start`,
    replace: `  const isBehind = (): boolean => start < 0`,
    scenario: 'brokers',
  },
  {
    name: 'brokers: a checkpoint misses the changes made while it was written',
    file: 'broker/core/state/checkpoints/incremental.ts',
    find: `store.changes(begin, end)`,
    replace: `store.changes(end, end)`,
    scenario: 'brokers',
  },
  {
    name: 'brokers: a late retry of an old session takes effect',
    file: 'broker/core/state/sessions.ts',
    find: `    const session = this.live.get(entry.header.session)
    if (session === undefined) return undefined`,
    replace: `    const session = this.live.get(entry.header.session) ?? [...this.live.values()][0]
    if (session === undefined) return undefined`,
    scenario: 'brokers',
  },
  {
    name: 'groups: a commit of a former owner counts',
    file: 'broker/core/state/groups/group-machine.ts',
    find: `(claim?.owner !== memberId || claim.generation !== generation)`,
    replace: `(claim === undefined || claim.generation < 0)`,
    scenario: 'brokers',
  },
  {
    name: 'groups: a partition is reassigned in the same generation',
    file: 'broker/core/state/groups/rebalance.ts',
    find: `  claim.generation = group.generation
`,
    replace: `  claim.generation = Math.max(1, claim.generation)
`,
    scenario: 'brokers',
  },
  {
    name: 'groups: a late copy of an older commit counts',
    file: 'broker/core/state/groups/group-machine.ts',
    find: `      if (sequence <= member.commitSequence) return done
      member.commitSequence = sequence`,
    replace: `      member.commitSequence = sequence`,
    scenario: 'brokers',
    test: 'test/broker/gateway/groups.test.ts',
  },
  {
    name: 'groups: outputs take effect without their offsets',
    file: 'broker/core/state/topics/append-machine.ts',
    find: `const rejection = commit === undefined ? undefined : groups.checkAtomicCommit(commit)`,
    replace: `const rejection = commit === undefined ? undefined : (void groups.checkAtomicCommit(commit), undefined)`,
    scenario: 'brokers',
  },
  {
    name: 'partitions: a group reads on past the end of an epoch',
    file: 'broker/core/state/groups/reading-epoch.ts',
    find: `  return epochs[epoch + 1]?.ends[partition]
`,
    replace: `  return epochs[epoch + 1] === undefined ? undefined : epochs[epoch + 9]?.ends[partition]
`,
    scenario: 'brokers',
  },
  {
    name: 'partitions: added partitions are assigned immediately',
    file: 'broker/core/state/groups/reading-epoch.ts',
    find: `  return topic.epochs[readingEpoch(group, topic)]?.partitions ?? 0`,
    replace: `  return topic.epochs[readingEpoch(group, topic)] === undefined ? 0 : topic.partitions.length`,
    scenario: 'brokers',
  },
  {
    name: 'as of: the entry at the position is included',
    file: 'broker/core/state/topics/past.ts',
    find: `else if (entry.effectLsn < position)`,
    replace: `else if (entry.effectLsn <= position)`,
    scenario: 'brokers',
  },
  {
    name: 'queues: a member acknowledges a record that it does not hold',
    file: 'broker/core/state/share/share-partition.ts',
    find: `return delivery?.holder === memberId &&`,
    replace: `return memberId !== '' && delivery?.holder !== undefined &&`,
    scenario: 'brokers',
    test: 'test/broker/core/state/share-model.test.ts',
  },
  {
    name: 'queues: a record whose lock expired is forgotten',
    file: 'broker/core/state/share/share-partition.ts',
    find: `      else if (delivery.stage === undefined) this.unlock(offset, delivery, 0, time, rules)
`,
    replace: `      else if (delivery.stage === undefined) this.records.delete(offset)
`,
    scenario: 'brokers',
  },
  {
    name: 'queues: a delayed record is never redelivered',
    file: 'broker/core/state/share/share-partition.ts',
    find: `      expired.push(offset)
`,
    replace: '',
    scenario: 'brokers',
  },
  {
    name: 'queues: an output takes effect without its acknowledgment',
    file: 'broker/core/state/topics/append-machine.ts',
    find: `    return rejection ?? (ack === undefined ? undefined : shares.checkAck(ack))`,
    replace: `    return rejection ?? (ack === undefined ? undefined : (void shares.checkAck(ack), undefined))`,
    scenario: 'brokers',
  },
  {
    name: 'partitions: a record partitioned with a stale count takes effect',
    file: 'broker/core/state/topics/append-machine.ts',
    find: `if (partitions === assumed) return undefined`,
    replace: `if (assumed >= 0) return undefined`,
    scenario: 'brokers',
  },
  {
    name: 'zookeeper: appends continue after the seal',
    file: 'loglets/zookeeper/large-entry.ts',
    find: `{ type: 'check', path: layout.open }`,
    replace: `{ type: 'check', path: layout.root }`,
    scenario: 'zookeeper',
  },
  {
    name: 'zookeeper: the tail is what the nearest server has',
    file: 'loglets/zookeeper/store.ts',
    find: `const [, result] = await zookeeper.multi([{ type: 'check', path: open }, touch])
        return { tail: tailOf(result?.stat), sealed: false }`,
    replace: `const there = await zookeeper.exists(open)
        if (there !== undefined)
          return { tail: tailOf(await zookeeper.exists(entries)), sealed: false }
        await zookeeper.multi([{ type: 'check', path: open }])`,
    scenario: 'zookeeper',
  },
  {
    name: 'zookeeper: what the nearest server does not have is lost',
    file: 'loglets/zookeeper/entry-reader.ts',
    find: `const gap = await this.store.classifyMissing(at, path)`,
    replace: `const gap = at < this.store.trimmed ? 'trimmed' : 'lost'`,
    scenario: 'zookeeper',
  },
  {
    name: 'zookeeper: appends without a response are resent',
    file: 'loglets/zookeeper/outcome.ts',
    find: `if (id?.writer === writer) found.set(id.number, at)`,
    replace: ``,
    scenario: 'zookeeper',
  },
  {
    name: 'zookeeper: a request of an unfenced writer may still take effect',
    file: 'loglets/zookeeper/outcome.ts',
    find: `await fenceWriter(store, writer)
  const { tail }`,
    replace: `const { tail }`,
    scenario: 'zookeeper',
  },
  {
    name: 'zookeeper: the metastore is written without a version check',
    file: 'loglets/zookeeper/zookeeper-metastore.ts',
    find: `data: value, version: expectedVersion - 1 }`,
    replace: `data: value }`,
    scenario: 'zookeeper',
  },
  {
    name: 'blocks: a paused writer trusts a stale listing',
    file: 'loglets/block/markers.ts',
    find: `    while (!this.isFresh(at, freshFraction)) await this.refresh()`,
    replace: `    if (this.listedAt === undefined) await this.refresh()`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: trimmed objects are deleted without a grace period',
    file: 'loglets/block/trim.ts',
    find: `        await clock.sleep(markers.graceMs, closing)`,
    replace: `        await clock.sleep(0, closing)`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: the predecessor of a block is not checked',
    file: 'loglets/block/blocks.ts',
    find: `header.kind === 'entries' && header.previous === indexPage.nonce`,
    replace: `header.kind === 'entries'`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: a trim deletes the seal',
    file: 'loglets/block/blocks.ts',
    find: `return this.sealed ? { ...resumePoint, block: resumePoint.block - 1 } : resumePoint`,
    replace: `return resumePoint`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: what may have been written is written again elsewhere',
    file: 'loglets/block/append-router.ts',
    find: `if (isFirst && error.code === 'UNREACHABLE') throw`,
    replace: `if (isFirst) throw`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: a full store refuses what an earlier attempt may have written',
    file: 'loglets/block/retrying-store.ts',
    find: `isUnknown ||= error.outcome === 'unknown'`,
    replace: ``,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: checkTail trusts the feed of the sequencer',
    file: 'loglets/block/block-loglet.ts',
    find: `      await this.blocks.catchUp()
      this.publishTail()`,
    replace: `      if (this.feed?.isConnected !== true) await this.blocks.catchUp()
      this.publishTail()`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: the feed serves a head as a whole entry',
    file: 'loglets/block/recent-entries.ts',
    find: ` && (slot.headOffset ?? headOffset) === headOffset`,
    replace: ``,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: the feed serves overwritten entries',
    file: 'loglets/block/recent-entries.ts',
    find: `    this.evictBelow(this.end - bytesMax)`,
    replace: `    this.evictBelow(start - bytesMax)`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: a slice of a grouped block starts where its piece does',
    file: 'loglets/block/directory.ts',
    find: ` + from + copied - endBefore(pieceEnds, i)`,
    replace: ``,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: the index omits the directory of a grouped block',
    file: 'loglets/block/blocks.ts',
    find: `, header.directoryBytes)`,
    replace: `)`,
    scenario: 'bucket',
  },
  {
    name: 'heads: a summary omits the sequence of its batch',
    file: 'broker/core/state/entry/batch-summary.ts',
    find: `  writer.u32(summary.baseSequence)`,
    replace: `  writer.u32(0)`,
    scenario: 'brokers',
  },
  {
    name: 'heads: a log server caches a head at the next position',
    file: 'loglets/native/replica.ts',
    find: `this.heads?.add(entryAt, entry)`,
    replace: `this.heads?.add(entryAt + 1, entry)`,
    scenario: 'brokers',
  },
  {
    name: 'blocks: a request that the network repeats is written twice',
    file: 'loglets/request-deduplicator.ts',
    find: `return requests.getOrInsertComputed(request, run)`,
    replace: `return run()`,
    scenario: 'block-loglet',
  },
  {
    name: 'blocks: a removed loglet leaves no marker',
    file: 'loglets/block/removal.ts',
    find: `  await removeAll(store, \`\${id}/\`, removed)`,
    replace: `  await removeAll(store, \`\${id}/\`)`,
    scenario: 'block-loglet',
  },
  {
    name: 'zookeeper: a loglet that is removed looks trimmed',
    file: 'loglets/zookeeper/remove.ts',
    find: `data: encodeRemoved() }`,
    replace: `data: new TextEncoder().encode(JSON.stringify({ format: 1, trim: tail })) }`,
    scenario: 'zookeeper',
  },
  {
    name: 'tables: lookup skips the read barrier',
    file: 'broker/applications/tables/lookup.ts',
    find: `await broker.fresh()`,
    replace: ``,
    scenario: 'tables',
  },
  {
    name: 'tables: a check ignores the row count',
    file: 'broker/applications/tables/state/conditions.ts',
    find: `rows.length === check.count && `,
    replace: ``,
    scenario: 'tables',
  },
  {
    name: 'tables: apply ignores conditions',
    file: 'broker/core/state/topics/append-machine.ts',
    find: `(conditions && applications.checkConditions(conditions, context))`,
    replace: `undefined`,
    scenario: 'tables',
  },
  {
    name: 'tables: the revision is the offset of the batch',
    file: 'broker/applications/tables/state/table-machine.ts',
    find: `encodeHead(baseOffset + offsetDelta,`,
    replace: `encodeHead(baseOffset,`,
    scenario: 'tables',
  },
  {
    name: 'tables: a commit needs no live lease',
    file: 'broker/applications/tables/state/table-machine.ts',
    find: `if (!this.leases.isLive(lease)) return leaseExpired(lease)`,
    replace: `void lease`,
    scenario: 'tables',
  },
]

export function plantedBug(name: string): PlantedBug {
  const bug = plantedBugs.find(each => each.name === name)
  if (bug === undefined) throw new Error(`no planted bug ${name}`)
  return bug
}
