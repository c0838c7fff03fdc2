// Free space where `f_bsize` is not the unit of the block counts. A child process sees such a `statfs`.

import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { expect, it } from 'vitest'

const helper = new URL('../../../dist/loglets/ports/node-disk-space.js', import.meta.url)

function totalsWith(fields: string): readonly number[] {
  const program = `
    import fs from 'node:fs'
    import { syncBuiltinESMExports } from 'node:module'
    const { statfsSync } = fs
    fs.statfsSync = path => ({ ...statfsSync(path), ${fields} })
    fs.promises.statfs = async path => fs.statfsSync(path)
    syncBuiltinESMExports()
    const { readDiskSpace, readDiskSpaceSync } = await import('${helper.href}')
    console.log(JSON.stringify([(await readDiskSpace('.')).total, readDiskSpaceSync('.').total]))`
  const options = { cwd: tmpdir(), encoding: 'utf8' } as const
  return JSON.parse(execFileSync(process.execPath, ['--input-type=module', '-e', program], options))
}

it.skipIf(process.platform !== 'linux')('counts blocks in f_frsize', () => {
  const report = execFileSync('df', ['-Pk', tmpdir()], { encoding: 'utf8' })
  const total = Number(report.split('\n')[1]?.split(/\s+/)[1]) * 1024
  expect(totalsWith('bsize: 1 << 20')).toEqual([total, total])
  expect(totalsWith('bsize: 1 << 20, frsize: 512, blocks: 10')).toEqual([5120, 5120])
})
