// Previews of removing jobs from a queue. The counts are those of the moment, since jobs keep arriving.

import type { JobQueueListing } from '../../jobs.ts'
import { pluralize } from '../plural.ts'
import type { Preview } from './preview.ts'

export function previewClear({ topic, waiting, scheduled }: JobQueueListing): Preview {
  return {
    fields: { topic, jobs: waiting + scheduled },
    effects: [
      `This removes ${waiting} waiting and up to ${pluralize(scheduled, 'scheduled job')} of ${topic}, ` +
        'which will not run. Running, repeating and failed jobs stay.',
    ],
    recovery: 'event',
  }
}

export function previewDiscardAll({ topic, failed }: JobQueueListing): Preview {
  return {
    fields: { topic, jobs: failed },
    effects: [
      `This discards ${pluralize(failed, 'failed job')} of ${topic}. A discarded job cannot be retried.`,
    ],
    recovery: 'time',
  }
}

/** `which` follows "finished jobs", if it is not empty. */
export function previewRemoveFinished(topic: string, which: string): Preview {
  return {
    fields: { topic },
    effects: [
      `This deletes the ids and results of the finished jobs of ${topic}${which}. ` +
        'Jobs with these ids can then be added and run again.',
    ],
    recovery: 'time',
  }
}
