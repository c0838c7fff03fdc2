// Links from a topic or a group to the job queue that it belongs to.

import { h } from '../dom.ts'
import { href } from '../route.ts'
import { toast } from '../submission.ts'
import { showError, type ViewContext } from '../view.ts'

/** A link that stays hidden unless the topic of a job queue satisfies `matches`. */
export function jobQueueLink(
  { client, signal }: ViewContext,
  matches: (topic: string) => boolean,
): HTMLElement {
  const link = h('a', { hidden: true }, 'Job queue')
  client
    .admin()
    .listJobQueues({ signal })
    .then(
      queues => {
        const queue = queues.find(({ topic }) => matches(topic))
        if (queue === undefined) return
        link.href = href('jobs', queue.topic)
        link.hidden = false
      },
      (error: unknown) => {
        if (!signal.aborted) showError(toast(), error)
      },
    )
  return link
}
