import { existsSync, readdirSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PageSpool } from '../../../../broker/cli/snapshot/page-spool.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'

const scene = useSnapshotFixture()

async function fill() {
  const directory = join(scene.directory, 'spool')
  const spool = new PageSpool(directory, { memoryBytesMax: 5000, fileBytesMax: 3000 })
  const random = new FuzzRandom(75)
  const expected: string[][] = [[], [], [], [], []]
  for (let i = 0; i < 300; i++) {
    const [partition, text] = [random.size(4), `${i}`.repeat(1 + random.size(300))]
    expected[partition]?.push(text)
    await spool.add([[partition, Buffer.from(text)]])
  }
  const take = async (partition: number): Promise<string[]> => {
    const texts: string[] = []
    for await (const page of spool.take(partition)) texts.push(Buffer.from(page).toString())
    return texts
  }
  return { directory, spool, expected, take }
}

it('returns the pages of each partition in order, and deletes each file once it is read', async () => {
  const { directory, spool, expected, take } = await fill()
  expect(readdirSync(directory)).toContain('0-2')
  for (const [partition, texts] of expected.entries()) {
    expect(await take(partition)).toEqual(texts)
    expect(readdirSync(directory).filter(name => name.startsWith(`${partition}-`))).toEqual([])
  }
  await spool.close()
  expect(existsSync(directory)).toBe(false)
})

it('fails if a file has changed', async () => {
  const { directory, take } = await fill()
  truncateSync(join(directory, '0-1'), 0)
  await expect(take(0)).rejects.toThrow(/0-1 has 0 bytes instead of/)
})
