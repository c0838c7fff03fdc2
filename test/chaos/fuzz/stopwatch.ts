// Measures compute time. On a shared machine, time spent waiting for the CPU says nothing about an input, while CPU
// time includes V8's helper threads. So the smaller of wall time and CPU time counts.

/** @returns the smaller of wall time and CPU time since this call, in ms */
export function stopwatch(): () => number {
  const wall = performance.now()
  const processor = cpuMs()
  return () => Math.min(performance.now() - wall, cpuMs() - processor)
}

/** CPU time of all threads of this process, in ms. */
export function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}
