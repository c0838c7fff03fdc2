// The broker settings of jobs.

export const jobSettings = {
  jobsBytesMax: {
    type: 'number',
    default: 2 ** 30,
    unit: 'bytes',
    doc: 'total size of the scheduled jobs and of the state that is stored for jobs with an id',
    limit: 'adding such a job gets `LIMIT_EXCEEDED`',
  },
} as const
