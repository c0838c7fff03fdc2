// Identifies a file's volume, because a block-level snapshot (LVM, EBS) has the same inodes as its source.

import { readFileSync, stat } from 'node:fs'

/** Attributes of a block device in Linux's sysfs: device mapper, NVMe and SCSI, the last two also for a partition. */
const attributes = ['dm/uuid', 'device/serial', 'device/wwid', '../device/serial', '../device/wwid']

/** The id of the block device with this number (`st_dev`); undefined if it has none. */
export function volumeIdOf(device: bigint): string | undefined {
  for (const attribute of attributes) {
    const id = readId(`/sys/dev/block/${formatDevice(device)}/${attribute}`)
    if (id !== undefined) return id
  }
  return undefined
}

/** The `major:minor` of the disk that holds a path, which its partitions share; undefined if the path is unreadable. */
export function findDevice(path: string): Promise<string | undefined> {
  return new Promise(resolve => {
    stat(path, { bigint: true }, (error, stats) => {
      if (error !== null) return resolve(undefined)
      const device = formatDevice(stats.dev)
      const isPartition = readId(`/sys/dev/block/${device}/partition`) !== undefined
      resolve(isPartition ? readId(`/sys/dev/block/${device}/../dev`) : device)
    })
  })
}

/** See machine-id(5). Undefined where there is none, as in most containers. */
export function machineId(): string | undefined {
  return readId('/etc/machine-id')
}

function formatDevice(device: bigint): string {
  // The layout of `dev_t` in glibc and musl.
  const major = (device >> 8n) & 0xfffn
  const minor = (device & 0xffn) | ((device >> 12n) & 0xffff_ff00n)
  return `${major}:${minor}`
}

function readId(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8').trim() || undefined
  } catch {
    // This system or device has no such id.
    return undefined
  }
}
