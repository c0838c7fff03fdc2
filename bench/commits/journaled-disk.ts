// An ext4 file system with a journal on a loop device, and that device's counters. It is mounted in a sandbox
// (../lab/sandbox.ts), whose end removes the mount and the device.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'

export interface JournaledDisk {
  readonly path: string
  counters(): { readonly flushes: number; readonly kib: number }
}

const imageBytes = 4 * 2 ** 30
/** Fields of a block device's `stat` (Documentation/block/stat.rst in Linux). Flushes are counted since Linux 5.5. */
const sectorsWrittenField = 6
const flushesField = 15

/** Creates a sparse image beside `path`, and mounts it there. */
export function mountJournaledDisk(path: string): JournaledDisk {
  const image = `${path}.image`
  mkdirSync(path)
  writeFileSync(image, '')
  truncateSync(image, imageBytes)
  // Lazy initialization would write during the measurement.
  execFileSync('mkfs.ext4', [
    '-q',
    '-N',
    '4096',
    '-J',
    'size=16',
    '-E',
    'lazy_itable_init=0',
    image,
  ])
  execFileSync('mount', ['-o', 'loop', image, path])
  const device = execFileSync('findmnt', ['-no', 'SOURCE', path], { encoding: 'utf8' }).trim()
  return {
    path,
    counters: () => {
      const fields = readFileSync(`/sys/block/${basename(device)}/stat`, 'utf8')
        .trim()
        .split(/\s+/)
      return { flushes: Number(fields[flushesField]), kib: Number(fields[sectorsWrittenField]) / 2 }
    },
  }
}
