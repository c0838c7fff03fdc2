// Jobs: scheduled records, job ids and failed jobs, on top of topics and share groups (docs/develop/jobs.md,
// protocol.md 17).

import { LogloomError } from '../../../wire/errors.ts'
import {
  failedTopicName,
  failureHeaderPrefix,
  jobIdHeader,
  jobsConfigKey,
  keepsJobsConfigKey,
  pausedConfigKey,
  repeatHeader,
  workersGroupName,
} from '../../../wire/jobs.ts'
import { afterCorrection } from '../../core/engine/time/after-correction.ts'
import { safeDefaultsLevel } from '../../core/state/feature-level.ts'
import type { SharePartition } from '../../core/state/share/share-partition.ts'
import type { Application } from '../../gateway/application.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { rejectionError } from '../../service/propose.ts'
import type { ServiceRules } from '../../service/topic-hooks.ts'
import { jobsPart } from './commit.ts'
import { failedTopicOf } from './counts.ts'
import { getJobsOperation } from './get-jobs.ts'
import { describeJobsOperation, listJobsOperation } from './list.ts'
import { jobMetrics } from './metrics.ts'
import { openJobsOperation } from './open.ts'
import { clearJobsOperation, removeFinishedOperation, sweepDropped } from './remove.ts'
import { resolveOperation } from './resolve.ts'
import { restorePage } from './restore.ts'
import { Scheduler } from './scheduler.ts'
import { limitSettings } from './state/limit.ts'
import { jobState } from './state/machine.ts'

export const jobs: Application = {
  state: jobState,
  start: context => {
    const scheduler = new Scheduler(context)
    return {
      operations: {
        openJobs: openJobsOperation,
        getJobs: getJobsOperation(context),
        describeJobs: describeJobsOperation,
        listJobs: listJobsOperation,
        retryJobs: resolveOperation(true),
        discardJobs: resolveOperation(false),
        clearJobs: clearJobsOperation,
        removeFinishedJobs: removeFinishedOperation,
      },
      transaction: jobsPart(scheduler.timeZones),
      topicSettings: {
        [jobsConfigKey]: {
          type: 'string',
          default: '',
          values: ['true', 'failed'],
          doc: 'The topic holds jobs, or failed jobs. Retention and trims keep the unfinished ones.',
          listTopics: { true: { jobs: 'queue' }, failed: { jobs: 'failed' } },
        },
        [keepsJobsConfigKey]: {
          type: 'boolean',
          default: 'false',
          values: ['true', 'false'],
          doc: 'An ordinary topic has jobs. A retention time that nobody has set keeps the unfinished ones.',
        },
        [pausedConfigKey]: {
          type: 'boolean',
          default: 'false',
          values: ['true', 'false'],
          doc: 'Workers and share consumers get no records of the topic.',
        },
        ...limitSettings,
      },
      rules: rulesOf(context.broker),
      restorePage: (_restore, page) => restorePage(context, page),
      tasks: [
        {
          name: 'job-delivery',
          consequence: 'scheduled jobs are not added to their topics',
          intervalMs: 0,
          retryMsMax: 1000,
          run: signal => scheduler.run(signal),
        },
        {
          name: 'job-expiry',
          consequence: 'the rows of finished jobs are not deleted',
          intervalMs: 1000,
          run: signal => scheduler.expire(signal).then(() => scheduler.idleWithoutJobs()),
        },
        {
          name: 'job-sweep',
          consequence: 'the rows of dropped jobs are not deleted',
          intervalMs: 1000,
          run: sweepDropped(context),
        },
        {
          name: 'job-correction',
          consequence: 'jobs that were scheduled while log time was ahead run late',
          intervalMs: 1000,
          run: afterCorrection(
            context.broker,
            ({ scheduleWait }) => scheduleWait.kind !== 'none',
            signal => scheduler.reschedule(signal),
          ),
        },
      ],
      findings: () => scheduler.timeZones.findings,
      metrics: registry => jobMetrics(registry, context, scheduler),
    }
  },
}

function rulesOf(broker: ApplicationBroker): ServiceRules {
  return {
    forEndUser(topic, access) {
      const role = topic.config[jobsConfigKey]
      const reservedHeaders = [jobIdHeader, repeatHeader]
      // Workers can also process an ordinary topic, such as a chat, whose writers must keep their access.
      if (role === undefined) return failedTopicOf(broker, topic) && { reservedHeaders }
      const keyGrantHint =
        'handlers of jobs see no key: add the job from your backend, or unset logloom.jobs on the topic'
      if (role !== 'failed') return { keyGrantHint, reservedHeaders }
      // A worker copies the headers of a job to its dead letter.
      const queue = topic.name.slice(0, -failedTopicName('').length)
      const isWorker =
        access.may('topic', queue, 'read') && access.may('group', workersGroupName(queue), 'read')
      return {
        keyGrantHint,
        reservedHeaders: isWorker ? [] : [...reservedHeaders, failureHeaderPrefix],
      }
    },
    checkGroupDeletion(group) {
      const topic = broker.machineOf(jobState).topicRules.reservesGroup?.(group)
      const partitions = broker.shareGroup(group)?.partitions.values() ?? []
      const hasFinished = ({ topicId, partition, end }: SharePartition): boolean =>
        topicId === topic?.id && end > (topic.partitions[partition]?.start ?? 0)
      if (topic === undefined || ![...partitions].some(hasFinished)) return
      throw new LogloomError(
        'POLICY_VIOLATION',
        `${group} knows which jobs of ${topic.name} are finished, so they would run again without it`,
        { group, topic: topic.name },
        {
          hint: `delete the topic first, or run them again with \`logloom group reset ${group} --to beginning\``,
        },
      )
    },
    checkChange(command, topic) {
      // An older broker would store the setting, but not enforce it.
      if ('config' in command && keepsJobsConfigKey in command.config)
        broker.levels.require(`the topic setting ${keepsJobsConfigKey}`, safeDefaultsLevel)
      const rejection = broker.machineOf(jobState).topicRules.checkChange?.(command, topic)
      // It is not in the log, so it has not used up the producer's sequence number.
      if (rejection !== undefined) throw rejectionError({ ...rejection, decided: false })
    },
  }
}
