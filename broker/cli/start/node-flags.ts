/** Node flags for a broker process. They match logloom.cjs, which explains them. */
export const nodeFlags = ['--initial-old-space-size=256', '--max-semi-space-size=4'] as const

/** The launcher's environment. A process that preloads modules must be started with it. */
export const nodeEnv = {
  UV_THREADPOOL_SIZE: '64',
  MALLOC_MMAP_THRESHOLD_: '33554432',
  MALLOC_TRIM_THRESHOLD_: '67108864',
} as const
