// The broker settings of jobs.

export const jobSettings = {
  jobsBytesMax: {
    type: 'number',
    default: 2 ** 30,
    unit: 'bytes',
    doc: 'size of all scheduled jobs, and of the rows of jobs with an id',
    limit: 'adding such a job gets `LIMIT_EXCEEDED`',
  },
} as const
