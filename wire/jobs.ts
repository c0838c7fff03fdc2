// The names that the broker and its clients derive from a job queue's topic (docs/jobs.md).

/** `true` on a topic of jobs, `failed` on the topic of its failed jobs. Retention then keeps the unfinished ones. */
export const jobsConfigKey = 'logloom.jobs'
/** While `true`, share groups acquire no records of the topic. */
export const pausedConfigKey = 'logloom.jobs.paused'

export const workersGroupName = (topic: string): string => `${topic}.workers`
export const failedTopicName = (topic: string): string => `${topic}.failed`
