// Makes the disk the bottleneck on any machine: strace delays each fsync of the broker.

import { spawnSync } from 'node:child_process'

const syncDelayMicroseconds = 20_000

/** The system calls that sync the log. A small group is one `pwritev` on a descriptor with `O_DSYNC`. */
export const syncCalls = 'fdatasync,pwritev'

export const hasStrace = spawnSync('strace', ['-V']).status === 0

/** A prefix for the broker's command. */
export const slowDisk = hasStrace
  ? [
      ...'strace -f -qq --seccomp-bpf -o /dev/null'.split(' '),
      `--trace=${syncCalls}`,
      `--inject=${syncCalls}:delay_exit=${syncDelayMicroseconds}`,
    ]
  : []

/** Flags that limit how much each fsync covers. */
export const slowLog = ['--loglet=file', '--appends-in-flight-max=2', '--entry-bytes-max=65536']
