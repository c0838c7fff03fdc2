// Deleted log files: gone at once, and freed in steps.

import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { withPacedRemoval } from '../../../../broker/core/host/paced-removal.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../../loglets/ports/node-disk.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

const mib = 1 << 20

/** Records the size of each file, in MiB, at each pause. */
function setUp(freeBytes: number) {
  const root = temporaryDirectory()
  const pauses: number[][] = []
  const fds: number[] = []
  const sizes = (): number[] => fds.map(fd => fs.fstatSync(fd).size / mib)
  const clock = { ...nodeClock, sleep: async () => void pauses.push(sizes()) }
  const space = async () => ({ free: freeBytes, total: 100 * 2 ** 30 })
  const create = (path: string): string => {
    const file = join(root, path)
    fs.mkdirSync(join(file, '..'), { recursive: true })
    fs.writeFileSync(file, new Uint8Array(3 * mib))
    fds.push(fs.openSync(file, 'r'))
    return file
  }
  onTestFinished(() => fds.forEach(fd => fs.closeSync(fd)))
  return {
    disk: withPacedRemoval({ ...nodeDisk(root), space }, root, clock),
    create,
    pauses,
    sizes,
  }
}

it('frees one file at a time, and leaves hard links and other folders intact', async () => {
  const { disk, create, pauses } = setUp(50 * 2 ** 30)
  const linked = create('loglets/a/1.log')
  fs.linkSync(linked, join(linked, '../../../backup'))
  create('state/1.data')
  create('loglets/b/1.log')
  create('loglets/c/1.log')
  for (const path of ['loglets/a/1.log', 'state', 'loglets/b', 'loglets/c/1.log', 'loglets/none']) {
    await disk.remove(path)
    expect(await disk.exists(path)).toBe(false)
  }
  await until(() => pauses.length === 4)
  expect(pauses.map(sizes => sizes.join())).toEqual(['3,3,2,3', '3,3,1,3', '3,3,1,2', '3,3,1,1'])
})

it.skipIf(!fs.existsSync('/proc/self/fd'))(
  'keeps nothing open on a disk that is short of space',
  async () => {
    const { disk, create } = setUp(2 * 2 ** 30)
    const file = create('loglets/a/1.log')
    await disk.remove('loglets/a')
    const targets = fs
      .readdirSync('/proc/self/fd')
      .map(fd => `/proc/self/fd/${fd}`)
      .filter(link => fs.existsSync(link))
      .map(link => fs.readlinkSync(link))
    // The test's own descriptor.
    expect(targets.filter(target => target.startsWith(file))).toHaveLength(1)
  },
)
