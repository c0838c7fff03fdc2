// Reads jobs without decoding them (protocol.md 17).

import type { Responses } from '../../wire/responses/responses.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { type TopicOrName, unwrapTopic } from '../base/topic.ts'
import type { ListJobsOptions } from '../jobs/job-options.ts'
import { type AdminOptions, commonOptions } from './admin-options.ts'
import type { AdminSender } from './admin-sender.ts'

export async function listJobs(
  sender: AdminSender,
  topic: TopicOrName,
  options: AdminOptions & ListJobsOptions,
): Promise<Responses['listJobs']> {
  const common = commonOptions('listJobs', options)
  const { state, cursor, limit, id, offset, reverse, repeats } = options
  const fields = withoutUndefined({
    topic: unwrapTopic(topic),
    state,
    cursor,
    limit,
    jobId: id,
    offset,
    reverse,
    repeats,
  })
  return sender.query('listJobs', fields, common)
}
