// Preloaded into child processes, so that they exit when their parent dies.

const parent = Number(process.env.BENCH_PARENT)
const pollIntervalMs = 1000

if (parent > 0) {
  const timer = setInterval(() => {
    if (process.ppid !== parent) process.kill(process.pid, 'SIGKILL')
  }, pollIntervalMs)
  timer.unref()
}
