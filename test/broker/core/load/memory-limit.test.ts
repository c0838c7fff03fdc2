import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { budgetBytes } from '../../../../broker/core/load/memory-budget.ts'
import {
  declareMemoryLimit,
  heapLimitBytes,
  memoryLimitBytes,
  readCgroupLimit,
  scaleToMemoryLimit,
} from '../../../../loglets/ports/node-memory-limit.ts'
import { codeOf, sourceFiles } from '../../../repo/sources.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

it.each([
  [0, 64],
  [2 ** 44, 64],
  [2048, 64],
  [512, 16],
  [64, 8],
])('with a memory limit of %d MiB, the default tail cache has %d MiB', (limit, size) => {
  const spy = vi.spyOn(process, 'constrainedMemory').mockReturnValue(limit * 2 ** 20)
  onTestFinished(() => spy.mockRestore())
  const expected = { tailCacheBytes: size << 20, logCleanerDedupeBufferSize: size << 21 }
  expect(resolveSettings({})).toMatchObject(expected)
  expect(resolveSettings({ flags: { tailCacheBytes: '64MiB' } }).tailCacheBytes).toBe(64 << 20)
})

const limit = `${512 << 20}\n`
const unlimited = '9223372036854771712\n'

it.each([
  ['its own, in v2', '0::/a/b\n', { 'a/memory.max': 'max\n', 'a/b/memory.max': limit }],
  ['a parent, in v2', '0::/a/b\n', { 'a/memory.max': limit, 'a/b/memory.max': 'max\n' }],
  [
    'a grandparent with memory.high',
    '0::/a/b/c\n',
    { 'a/memory.high': limit, 'a/b/memory.max': `${2 ** 31}\n` },
  ],
  ['the top of its namespace', '0::/\n', { 'memory.max': limit }],
  [
    'a hidden parent, in v1',
    '5:cpu:/x\n4:memory:/ecs/task/container\n0::/x\n',
    {
      'memory/memory.limit_in_bytes': unlimited,
      'memory/memory.stat': `cache 0\nhierarchical_memory_limit ${limit}`,
    },
  ],
  [
    'a visible parent, in v1',
    '4:cpu,memory:/a/b\n',
    { 'memory/a/memory.limit_in_bytes': limit, 'memory/a/b/memory.limit_in_bytes': unlimited },
  ],
])('finds the cgroup limit of %s', (_, membership, files) => {
  expect(readCgroupLimit(fakeRoot(membership, files))).toBe(512 << 20)
})

it.each([
  ['a sibling', '0::/a/b\n', { 'a/c/memory.max': limit }],
  ['a namespace that the process has left', '0::/../b\n', { 'memory.max': limit }],
  ['an unknown hierarchy', '', { 'memory.max': limit }],
])('ignores the cgroup limit of %s', (_, membership, files) => {
  expect(readCgroupLimit(fakeRoot(membership, files))).toBe(Infinity)
})

it('sizes the heap, the budget and the caches for a declared limit, until it is withdrawn', () => {
  const detected = memoryLimitBytes()
  const withdraw = declareMemoryLimit(512 << 20)
  const sizes = [heapLimitBytes(), budgetBytes(0), scaleToMemoryLimit(64 << 20)]
  withdraw()
  expect(sizes).toEqual([256 << 20, 64 << 20, 16 << 20])
  expect(memoryLimitBytes()).toBe(detected)
  const settings = resolveSettings({ flags: { memoryLimitBytes: '512MiB' } })
  expect(settings.tailCacheBytes).toBe(16 << 20)
})

it('rejects a memory limit that lacks its unit', () => {
  expect(() => resolveSettings({ flags: { memoryLimitBytes: '512' } })).toThrow('below the minimum')
})

it('sizes no cache while a module loads, which is before the setting is known', () => {
  const topLevel =
    /^(export )?const \w+ = [^>\n]*(scaleToMemoryLimit|memoryLimitBytes|heapLimitBytes)\(/m
  const files = [...sourceFiles('broker'), ...sourceFiles('loglets')]
  expect(files.filter(file => topLevel.test(codeOf(file)))).toEqual([])
})

/** A directory with plain files in place of /proc and /sys. */
function fakeRoot(membership: string, files: object): string {
  const root = temporaryDirectory()
  const cgroups = Object.entries(files).map(([path, text]) => [`sys/fs/cgroup/${path}`, text])
  for (const [path, text] of [['proc/self/cgroup', membership], ...cgroups]) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return root
}
