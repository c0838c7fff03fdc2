// Says what each recovery flag does in a plan, so that none is ignored silently. Such flags are often left in a service
// definition, so one without an effect is no reason to reject a start. The functions are pure.

import type { MirrorConfig } from '../../../loglets/mirror-record.ts'
import { settingsTable } from '../../applications/settings.ts'
import { tokenKeySettings } from '../../cluster/cluster-settings.ts'
import { flagName, type SettingName } from '../../core/config/settings.ts'
import { describeLoss } from '../../core/engine/check-store.ts'
import type { PlannedStart } from './plan-start.ts'

export interface FlagEffect {
  readonly setting: SettingName
  /** `conditional` depends on what the broker finds when it opens the log. */
  readonly effect: 'applies' | 'conditional' | 'none'
  readonly description: string
}

type Effect = readonly [effect: FlagEffect['effect'], predicate: string]
/** Returns undefined where the setting is ordinary configuration. */
type Explain = (start: PlannedStart) => Effect | undefined

const none = (reason: string): Effect => ['none', `has no effect, because ${reason}`]

const explanations = {
  fromStorage: explainFromStorage,
  promote: explainPromote,
  readOnly: () => ['applies', 'rejects all writes'],
  asOf: ({ settings }) => [
    'conditional',
    `serves the state as of ${settings.asOf}, if the log still has all of it`,
  ],
  assumeLoss: explainAssumeLoss,
  offsetJump: explainOffsetJump,
  acceptLoss: explainAcceptLoss,
  removeMirror: explainRemoveMirror,
  lostLogDirs: start => explainOldLogFlag(start) ?? explainLostLogDirs(start),
  logDirs: explainOldLogFlag,
  peers: explainOldLogFlag,
  join: ({ plan, directory }) =>
    (plan.kind === 'logServer' ? directory?.birth !== undefined : directory?.hasState)
      ? none('this node has joined its cluster already')
      : ['applies', 'keeps this node from creating a cluster'],
} satisfies { readonly [name in SettingName]?: Explain }

/** Returns the effects of the flags that differ from their defaults. */
export function explainFlags(start: PlannedStart): readonly FlagEffect[] {
  return (Object.entries(explanations) as [SettingName, Explain][]).flatMap(
    ([setting, explain]) => {
      const [effect, predicate] = (isSet(start, setting) && explain(start)) || []
      return effect ? { setting, effect, description: `--${flagName(setting)} ${predicate}` } : []
    },
  )
}

function isSet({ settings }: PlannedStart, setting: SettingName): boolean {
  return String(settings[setting]) !== String(settingsTable[setting].default)
}

/** Returns the reason if the plan does not write to an existing log. */
function explainNoRecovery({ plan }: PlannedStart): Effect | undefined {
  if (plan.kind === 'create') return none('the log is new')
  if (plan.kind === 'drill') return none('a read-only broker does not change the log')
  if (plan.kind === 'logServer') return none('this node runs no broker')
  return undefined
}

function explainFromStorage(start: PlannedStart): Effect {
  if (start.plan.kind !== 'resume') return ['applies', 'takes the log over']
  // A standalone broker rejects these flags without `fromStorage`.
  const dependents = ['promote' as const, ...tokenKeySettings].filter(name => isSet(start, name))
  const flags = dependents.map(name => `--${flagName(name)}`).join(', ')
  return none(describeFormerBucket(start) + (flags && `; remove it together with ${flags}`))
}

function describeFormerBucket({ directory, bucket }: PlannedStart): string {
  if (bucket === undefined || 'error' in bucket) {
    return `${directory?.path} has a log, and the bucket cannot be read: ${bucket?.error.message}`
  }
  if (bucket.content.kind === 'left') return 'the log has left that bucket already'
  const found = bucket.content.kind === 'log' ? 'only a mirror' : 'none'
  return `${directory?.path} has a log, and that prefix has ${found}`
}

function explainPromote({ plan }: PlannedStart): Effect {
  if ('promotion' in plan && plan.promotion) return ['applies', 'makes the mirror the primary']
  return none(plan.chain?.promotion ? 'the promotion is complete' : 'the log is no mirror')
}

function explainAssumeLoss(start: PlannedStart): Effect {
  const { plan, settings, directory } = start
  if (plan.kind === 'logServer') return ['applies', 'marks the replicas of this node as restored']
  if (plan.kind === 'detachCopy' || ('promotion' in plan && plan.promotion)) {
    return ['applies', 'makes offsets jump']
  }
  const isStandalone = start.config === undefined
  if (settings.promote) {
    return isStandalone && directory?.isCopy
      ? ['conditional', 'makes offsets jump if this is the first start on this copy']
      : none('the promotion is complete: to make offsets jump again, omit --promote')
  }
  return (
    explainNoRecovery(start) ??
    (isStandalone
      ? ['applies', 'makes offsets jump, and does so at each start until it is removed']
      : ['conditional', 'makes offsets jump, unless a quorum of other nodes is running'])
  )
}

function explainOffsetJump(start: PlannedStart): Effect {
  const { plan, settings } = start
  const jumps: Effect = ['applies', `makes each partition skip ${settings.offsetJump} offsets`]
  if ('promotion' in plan && plan.promotion) {
    return plan.promotion.loss ? jumps : none('the mirror is synchronous, so nothing is lost')
  }
  if (settings.assumeLoss && explainAssumeLoss(start)[0] === 'applies') return jumps
  const hint = settings.assumeLoss ? '' : '; --assume-loss declares one'
  return (
    explainNoRecovery(start) ?? ['conditional', `has no effect unless the log has a loss${hint}`]
  )
}

function explainAcceptLoss(start: PlannedStart): Effect {
  const { objects } = start
  if (objects.kind === 'accepted') return ['applies', `gives up ${describeLoss(objects.loss)}`]
  // Only the running nodes know whether their replicas are complete.
  const hasReplicas = start.config !== undefined && start.settings.storage === ''
  if (objects.kind === 'complete' && !hasReplicas) return none('no objects are missing')
  return explainNoRecovery(start) ?? ['conditional', 'has no effect unless the log has that loss']
}

function explainRemoveMirror(start: PlannedStart): Effect {
  const { plan, settings } = start
  if (plan.kind === 'detachCopy') return none('a copy does not keep the mirror of its original')
  if (plan.chain === undefined) {
    return (
      explainNoRecovery(start) ?? ['conditional', 'has no effect unless the log has that mirror']
    )
  }
  const { mirror } = plan.chain
  const risk = 'if it was promoted, this lifts the fence, so keep clients away'
  return mirror?.id === settings.removeMirror
    ? [
        'applies',
        `removes the mirror ${mirror.spec} from this log, but not from its bucket; ${risk}`,
      ]
    : none(describeOtherMirror(mirror))
}

export function describeOtherMirror(mirror: MirrorConfig | undefined): string {
  return mirror === undefined
    ? 'the log has no mirror'
    : `the id of the log's mirror is ${mirror.id}`
}

function explainLostLogDirs({ settings, directory }: PlannedStart): Effect {
  if (directory === undefined) return none('the log is in memory')
  const ids = settings.lostLogDirs.filter(id => !directory.lostLogDirs.includes(id))
  return ids.length > 0
    ? ['applies', `gives up what is stored in ${ids.join(', ')}`]
    : none('an earlier start has recorded that loss')
}

function explainOldLogFlag({ plan, settings }: PlannedStart): Effect | undefined {
  const isObsolete = settings.storage !== '' && plan.kind !== 'moveToBucket'
  return isObsolete ? none('the log is in the bucket') : undefined
}
