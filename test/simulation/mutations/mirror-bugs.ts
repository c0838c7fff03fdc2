// Planted bugs in the fence, the ack, the mode, the trim limits and the repair of a mirror.

import type { PlantedBug } from './bugs.ts'

const bugs: readonly Omit<PlantedBug, 'scenario'>[] = [
  {
    name: 'mirror fence: a promotion does not seal',
    file: 'loglets/mirror/promote.ts',
    find: '(await sealAndDrain(reader.loglet)).tail',
    replace: '(await reader.loglet.checkTail()).tail',
  },
  {
    name: 'mirror fence: a primary takes a promotion for an outage',
    file: 'broker/core/engine/mirror/mirroring.ts',
    find: 'if (error instanceof MirrorPromotedError) return this.onPromoted(config)',
    replace: '',
    failure: 'the fence',
  },
  {
    name: 'mirror fence: a promotion reuses offsets',
    file: 'broker/core/engine/applier.ts',
    find: 'machine.discard(item.from, item.to, isPromotionGap(log.chain, item.from))',
    replace: 'machine.skip(item.from, item.to)',
  },
  {
    name: 'mirror ack: one entry is applied before the mirror has it',
    file: 'broker/core/engine/mirror/mirror-gate.ts',
    find: 'lsn < (progress.report?.tail ?? 0)',
    replace: 'lsn <= (progress.report?.tail ?? 0)',
  },
  {
    name: 'mirror ack: an entry counts once it is queued',
    file: 'broker/core/engine/mirror/shipper.ts',
    find: '      await mirror.flush()',
    replace: '      mirror.tail = mirror.next; this.publish(); await mirror.flush()',
  },
  {
    name: 'mirror ack: entries from the log are not held',
    file: 'broker/core/engine/applier.ts',
    find: 'if (this.isHeld(item.lsn, entry)) return false',
    replace: 'this.options.hold?.(item.lsn, entry)?.catch(() => {})',
  },
  {
    name: 'mirror trim: the cleaner ignores the mirror',
    file: 'broker/core/engine/mirror/mirror-trim.ts',
    find: 'isRequired || isTooMuch ? before : limit',
    replace: 'before',
    failure: 'trimmed past a mirror',
  },
  {
    name: 'mirror trim: a paused mirror holds the log without a limit',
    file: 'broker/core/engine/mirror/mirror-trim.ts',
    find: 'isRequired || isTooMuch ? before : limit',
    replace: 'isRequired ? before : limit',
    failure: 'the trim past the mirror',
    lowersLimits: true,
  },
  {
    name: 'mirror trim: it is trimmed up to its checkpoint, with live records',
    file: 'broker/core/engine/mirror/mirror-maintenance.ts',
    find: 'lsn(Math.min(meter.trimPoint, limit))',
    replace: 'limit',
  },
  {
    name: 'mirror trim: tiering ignores the mirror',
    file: 'broker/core/engine/checkpoints/log-trimmer.ts',
    find: '(this.options.mirror?.limit(position, false) ?? position) < position',
    replace: 'false',
    failure: 'trimmed past a mirror',
  },
  {
    name: 'mirror trim: it deletes a segment that the log still has',
    file: 'broker/core/engine/mirror/mirror-maintenance.ts',
    find: 'original?.isTrimmed === true && end <= (original.end ?? 0)',
    replace: 'original !== undefined',
  },
  {
    name: 'mirror: an incomplete copy replaces the previous one',
    file: 'loglets/mirror/mirror-chain.ts',
    find: 'if (chain.mirrorOf?.seedingFrom === undefined) return chain',
    replace:
      'if (chain.mirrorOf?.seedingFrom === undefined || chain.mirrorOf.previous) return chain',
    test: 'test/broker/core/engine/mirror/shipping.test.ts',
  },
  {
    name: 'mirror mode: each promotion leaves a gap',
    file: 'loglets/mirror/mirror-chain.ts',
    find: 'if (wasSynchronous) {',
    replace: 'if (false) {',
  },
  {
    name: 'mirror mode: no promotion leaves a gap',
    file: 'loglets/mirror/mirror-chain.ts',
    find: 'if (wasSynchronous) {',
    replace: 'if (true) {',
  },
  {
    name: 'mirror mode: assumeLoss is ignored',
    file: 'loglets/mirror/promote.ts',
    find: 'options.assumeLoss === true',
    replace: 'false',
  },
  {
    name: 'mirror mode: a forced primary does not say so',
    file: 'broker/core/log-admin.ts',
    find: 'unnotified.length > 0',
    replace: 'false',
  },
  {
    name: 'mirror mode: acks stop waiting before the mirror knows',
    file: 'broker/core/engine/mirror/mirror-notifier.ts',
    find: 'if (!(await this.clearMark(notice))) return',
    replace: '',
  },
  {
    name: 'mirror mode: clients see positions that the mirror lacks',
    file: 'broker/core/engine/mirror/mirror-gate.ts',
    find: 'Math.max(machine.visiblePosition, progress.report?.tail ?? 0)',
    replace: 'Infinity',
  },
  {
    name: 'mirror assertion: a checkpoint is stored before its entries',
    file: 'broker/core/engine/mirror/mirror-maintenance.ts',
    find: 'await progress.reach(checkpoint.applied, signal)',
    replace: '',
    failure: "a mirror's checkpoint is not ahead of its log",
  },
  {
    name: 'mirror repair: sealed segments are not checked',
    file: 'loglets/mirror/find-damage.ts',
    find: 'discarded || end === start',
    replace: 'discarded || end !== undefined',
    failure: 'the mirror lacks objects',
  },
]

export const mirrorBugs: readonly PlantedBug[] = bugs.map(bug => ({ ...bug, scenario: 'mirror' }))
