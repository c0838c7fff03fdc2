// `logloom log mirror`: starts, shows, pauses, resumes, hands over to and removes the copy of the log in a bucket.
//
// The brokers keep all state, so an interrupted command changes nothing and can be run again.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Command, InvalidArgumentError } from 'commander'
import type { Admin, LogDescription, MirrorStatus } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isMirrorAction, unnotifiedWarning } from '../../../wire/text/mirror.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { withBroker } from '../base/broker-client.ts'
import { exitCodes } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { choiceOption, type GlobalOptions, subcommandFactory } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { progressLine } from '../base/progress.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import { formatMirror, summarizeMirror } from './mirror-text.ts'
import { warnIfStale } from './stale-warning.ts'

interface MirrorOptions extends GlobalOptions {
  readonly acks?: MirrorStatus['acks']
  readonly wait: boolean
}

const targets = 'an s3:// URL, pause, resume or remove, or handover or forget'
const pollMs = 200
/** A start makes about 25 serial requests to the bucket, and each has its own timeout. */
const startTimeoutMs = 300_000

export function addMirrorCommand(log: Command): void {
  subcommandFactory(log)(
    'mirror',
    "continuously copy the log to a bucket; without an argument, show the mirror's status",
    'mirror s3://backups/orders',
    'mirror s3://backups/orders --acks both',
    'mirror',
    'mirror pause',
    'mirror handover',
  )
    .argument(
      '[spec|action]',
      's3:// URL to mirror to, or an action: pause, resume, remove, handover (prepare a planned promotion) or ' +
        'forget (dismiss findings about past damage or a removed mirror)',
      parseTarget,
    )
    .addOption(
      choiceOption(
        '--acks <sides>',
        'acknowledge a write once the primary has it, or once both the primary and the mirror have it; a new ' +
          'mirror defaults to primary',
        ['primary', 'both'],
      ),
    )
    .option('--no-wait', 'do not wait until the mirror has caught up')
    .action((target: string | undefined, _, command: Command) => {
      const o = command.optsWithGlobals<MirrorOptions>()
      if (o.acks !== undefined && (target === undefined || isMirrorAction(target)))
        command.error("error: --acks needs the mirror's s3:// URL")
      return withBroker(o.url, client => run(client.admin(), target, o))
    })
}

function parseTarget(text: string): string {
  if (text.includes('://') || isMirrorAction(text)) return text
  throw new InvalidArgumentError(`It must be ${targets}.`)
}

async function run(admin: Admin, target: string | undefined, o: MirrorOptions): Promise<void> {
  if (target === undefined) return show(admin, o)
  if (target === 'pause') return pause(admin, o)
  if (target === 'remove') return remove(admin, o)
  if (target === 'handover') return handOver(admin, o)
  if (target === 'forget') return admin.forgetMirrors().then(() => show(admin, o))
  const started = await (target === 'resume'
    ? admin.resumeMirror()
    : admin.mirrorLog(target, { acks: o.acks, timeoutMs: startTimeoutMs }))
  if (o.acks === 'primary') warnIfUnnotified(await admin.describeLog(), o)
  const mirror = o.wait ? await awaitCatchUp(admin, started, o) : checkRunning(started)
  if (!o.wait && mirror.problem !== undefined) warn(mirror.problem, o.format)
  await report(mirror, o)
}

async function show(admin: Admin, o: GlobalOptions): Promise<void> {
  const log = await admin.describeLog()
  const { mirror = null } = log
  warnIfStale(log, o)
  warnIfUnnotified(log, o)
  await writeResult(o.format, { mirror }, mirror ? formatMirror(mirror) : noMirror)
}

const noMirror = 'the log has no mirror\n'

async function pause(admin: Admin, o: GlobalOptions): Promise<void> {
  const mirror = await admin.pauseMirror()
  if (mirror?.acks === 'both')
    warn('acks no longer wait for the mirror, until it is resumed and has caught up', o.format)
  warnIfUnnotified(await admin.describeLog(), o)
  await report(mirror, o)
}

async function remove(admin: Admin, o: GlobalOptions): Promise<void> {
  const { mirror } = await admin.describeLog()
  await admin.removeMirror()
  warnIfUnnotified(await admin.describeLog(), o)
  const text =
    mirror && `removed the mirror ${printableLine(mirror.spec)}; its objects stay in the bucket\n`
  await writeResult(o.format, { mirror: null }, text ?? noMirror)
}

async function handOver(admin: Admin, o: MirrorOptions): Promise<void> {
  const started = await admin.handOverToMirror()
  const mirror = o.wait ? await awaitCatchUp(admin, started, o) : checkRunning(started)
  if (mirror.acks !== 'both') throw failure('another command canceled the handover', 'run it again')
  const spec = `'${printableLine(mirror.spec)}'`
  const wait = mirror.state === 'synchronous' ? '' : 'wait until it is synchronous, '
  const steps =
    `to finish, ${wait}stop the brokers, and run: logloom start --storage ${spec} --promote\n` +
    `to cancel, run: logloom log mirror ${spec} --acks primary\n`
  await writeResult(o.format, { mirror }, summarizeMirror(mirror) + steps)
}

function warnIfUnnotified({ unnotifiedMirrors = [] }: LogDescription, o: GlobalOptions): void {
  for (const spec of unnotifiedMirrors) warn(unnotifiedWarning(spec), o.format)
}

function report(mirror: MirrorStatus | undefined, { format }: GlobalOptions): Promise<void> {
  const text = mirror ? summarizeMirror(mirror) : noMirror
  return writeResult(format, { mirror: mirror ?? null }, text)
}

/** Waits until the mirror has all earlier writes and its `acks` hold, or for a stop signal. @returns the last status */
async function awaitCatchUp(
  admin: Admin,
  started: MirrorStatus | undefined,
  o: GlobalOptions,
): Promise<MirrorStatus> {
  const startedMs = performance.now()
  const line = progressLine(o)
  const stop = new AbortController()
  const release = onStopSignal(signal => {
    process.exitCode = exitCodes.stoppedBy[signal]
    stop.abort()
  })
  try {
    let mirror = checkRunning(started)
    for (let reported: string | undefined; ; ) {
      const { state, lagBytes, problem } = mirror
      if (problem !== undefined && problem !== reported) warn(problem, o.format)
      reported = problem
      if (hasCaughtUp(mirror, performance.now() - startedMs)) return mirror
      if (stop.signal.aborted) {
        warn('stopped waiting, but the mirror keeps running: see `logloom log mirror`', o.format)
        return mirror
      }
      line.show(`mirror: ${state}, ${formatBytes(lagBytes)} left`)
      await sleep(pollMs)
      mirror = checkRunning((await admin.describeLog()).mirror)
    }
  } finally {
    line.end()
    release()
  }
}

/** A resumed mirror is `asynchronous` at once, however far it is behind, so the lag counts too. */
function hasCaughtUp({ acks, state, lagMs }: MirrorStatus, waitedMs: number): boolean {
  if (acks === 'both') return state === 'synchronous'
  return state === 'asynchronous' && lagMs <= waitedMs
}

/** @throws INVALID_REQUEST if waiting would not help */
function checkRunning(mirror: MirrorStatus | undefined): MirrorStatus {
  if (mirror === undefined)
    throw failure('another command removed the mirror', 'start it again if you need it')
  if (mirror.state === 'paused')
    throw failure('another command paused the mirror', 'run `logloom log mirror resume`')
  if (mirror.state === 'diverged')
    throw failure(
      `the mirror ${mirror.spec} has diverged: ${mirror.problem ?? 'it has entries that the log lacks'}`,
      'promote the mirror, or run `logloom log mirror remove` and start another',
    )
  return mirror
}

function failure(message: string, hint: string): LogloomError {
  return new LogloomError('INVALID_REQUEST', message, {}, { hint })
}
