// Puts a plan into words, for the broker's log and for `start --dry-run`.

import { redactSpec } from '../../../loglets/spec.ts'
import { flagName } from '../../core/config/settings.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import { describePromotionOutcome } from '../promote.ts'
import type { FlagListener } from './facts.ts'
import { explainFlags, type FlagEffect } from './flag-effects.ts'
import type { PlannedPromotion, PlannedStart, StartPlan } from './plan-start.ts'

export interface PlanDescription {
  readonly plan: StartPlan['kind']
  readonly description: string
  readonly flags: readonly FlagEffect[]
}

export function describePlan(start: PlannedStart): PlanDescription {
  const description = `this start ${describeAction(start)}`
  return { plan: start.plan.kind, description, flags: explainFlags(start) }
}

/** A flag that has no effect is a warning. */
export function logPlan({ plan, description, flags }: PlanDescription, logger: BrokerLogger): void {
  logger.info({ plan }, description)
  for (const { setting, effect, description } of flags) {
    logger[effect === 'none' ? 'warn' : 'info']({ setting, effect }, description)
  }
}

/** Warns of flags without an effect, if the plan had to leave that open. */
export function createFlagListener(start: PlannedStart, logger: BrokerLogger): FlagListener {
  const conditional = explainFlags(start).filter(({ effect }) => effect === 'conditional')
  const pending = new Set(conditional.map(({ setting }) => setting))
  return (setting, reason) => {
    // A move opens the log twice, and the first result counts.
    if (!pending.delete(setting) || reason === undefined) return
    logger.warn(
      { setting, effect: 'none' },
      `--${flagName(setting)} has no effect, because ${reason}`,
    )
  }
}

function describeAction({ plan, settings, directory, bucket }: PlannedStart): string {
  const [path, name] = [directory?.path, bucket?.name]
  const node = `cluster ${settings.clusterId} as node ${settings.node}`
  const sites = {
    memory: 'in memory',
    directory: `in ${path}`,
    bucket: `at ${name}`,
    cluster: `of ${node}`,
  }
  const outcome = ({ loss }: PlannedPromotion): string =>
    describePromotionOutcome(loss, settings.offsetJump)
  switch (plan.kind) {
    case 'create': {
      const loglet = plan.site === 'directory' ? `, on ${redactSpec(settings.loglet)}` : ''
      return `creates a new, empty log ${sites[plan.site]}${loglet}`
    }
    case 'resume':
      return `resumes the log ${sites[plan.site]}`
    case 'join':
      return `joins ${node}, and ${settings.join ? 'waits for its log' : 'creates a new, empty log if it has none'}`
    case 'logServer':
      return `stores replicas for ${node}, without a broker`
    case 'importLog':
      return `imports the standalone log in ${path} into ${node}`
    case 'moveToBucket':
      return `moves the log of ${path} to ${name}, unless it is there already, and makes the directory a cache`
    case 'awaitMove':
      return `waits until node ${plan.node} has moved its log to ${name}, and then serves it`
    case 'detachCopy':
      return `continues ${name}, a copy of ${plan.original}, as a separate log`
    case 'promote':
      return plan.promotion.of === 'copy'
        ? `promotes ${name}, a copy of the mirror ${plan.chain?.location}; ${outcome(plan.promotion)}`
        : `promotes the mirror ${name}, and fences its primary; ${outcome(plan.promotion)}`
    case 'leaveBucket':
      return plan.promotion === undefined
        ? `takes the log out of ${name}, fences its brokers, and continues it in ${path}`
        : `promotes the mirror ${name}, fences its primary, and continues it in ${path}; ${outcome(plan.promotion)}`
    case 'finishLeaving':
      return `finishes taking the log out of ${plan.chain.location}, and continues it in ${path}`
    case 'drill':
      return `serves the log at ${name} as of ${settings.asOf || 'now'}, read-only`
    default:
      return plan satisfies never
  }
}
