// What the service side of an application sees of the broker. The helpers of service/ take it too.

import type { BrokerCore } from '../core/api.ts'
import type { Settings } from '../core/config/settings.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { Timers } from '../core/host/timers.ts'
import type { LoadControl } from '../core/load/load-control.ts'
import type { Authenticator } from '../core/security/authenticator.ts'
import type { Authorizer } from '../core/security/authorizer.ts'
import type { GatewayStats } from '../core/stats/stats.ts'
import type { Caller } from './caller.ts'
import type { CreateTopicRequest } from './requests.ts'
import type { HandlerResponse } from './responses.ts'
import type { TopicDirectory } from './topic-directory.ts'
import type { ApplicationHooks } from './topic-hooks.ts'

type LogMember = 'propose' | 'fresh' | 'applied' | 'levels' | 'isLeader' | 'isReadOnly'
type TimeMember = 'clock' | 'random' | 'clockGuard' | 'now' | 'doubtMs'
type TopicMember =
  'topics' | 'topicById' | 'deliveredTopic' | 'topicByName' | 'managedTopic' | 'managedTopics'
type StateMember =
  | 'machineOf'
  | 'group'
  | 'shareGroup'
  | 'replayTopics'
  | 'isInactiveIn'
  | 'read'
  | 'entriesFrom'
  | 'lagRecords'
  | 'jumpsOf'
  | 'countSkipped'
  | 'shiftOffset'
  | 'snapshotPosition'
  | 'onAppend'
  | 'isLost'
  | 'history'
  | 'findDivergence'
  | 'findResumePoint'

export type ApplicationBroker = Pick<BrokerCore, LogMember | TimeMember | TopicMember | StateMember>

export interface ApplicationContext {
  readonly broker: ApplicationBroker
  readonly settings: Settings
  readonly logger: BrokerLogger
  readonly timers: Timers
  readonly stats: Pick<GatewayStats, 'produced' | 'fetched' | 'throttled'>
  readonly authenticator: Pick<Authenticator, 'isCurrent'>
  readonly authorizer: Pick<Authorizer, 'accessOf'>
  /** The quotas of principals. */
  readonly load: Pick<LoadControl, 'accounts'>
  readonly topics: Pick<TopicDirectory, 'find' | 'partition'>
  readonly shareWorkers: {
    /** Resolves to the number of each share group's workers on all brokers, or undefined if that is unknown. */
    count(): Promise<(group: string) => number | undefined>
    /** Whether a connected worker of the group takes the replays of this topic. */
    takesReplays(group: string, topic: string): Promise<boolean>
  }
  /** The hooks of all applications. Not available until they have started. */
  readonly applications: ApplicationHooks
  /** Runs the handler of the operation, for a caller that is already authorized. */
  createTopic(request: CreateTopicRequest, caller: Caller): Promise<HandlerResponse<'createTopic'>>
}
