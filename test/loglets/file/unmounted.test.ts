// A disk that is unmounted while its loglets are open. Renaming the directory has the same effect on their paths.

import { mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { position } from '../../../loglets/contract.ts'
import { LogDir, logletsRoot } from '../../../loglets/file/log-dir.ts'
import { LogDirsProvider } from '../../../loglets/file/log-dirs-provider.ts'
import { OpenFiles } from '../../../loglets/file/open-files.ts'
import { nodeClock as clock } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { logDirsOn } from './sized-disk.ts'

it('makes reads fail until it is back, instead of reporting its entries as lost', async () => {
  const root = temporaryDirectory()
  const [path, unmounted] = [join(root, 'a'), join(root, 'unmounted')]
  mkdirSync(join(path, logletsRoot), { recursive: true })
  const dirs = await logDirsOn(new SimDisk(), {})
  dirs.add(new LogDir({ id: 'a', path, disk: nodeDisk(path), clock }))
  const provider = new LogDirsProvider({ dirs, clock, openFiles: new OpenFiles(0) })
  const params = { kind: 'file', options: {}, placement: 'a' }
  const created = await provider.create('x', params)
  await created.append([Buffer.from('entry')])
  await created.seal()
  await created.close()
  const loglet = await provider.open('x', params)
  onTestFinished(() => loglet.close())
  const read = (): Promise<unknown> => loglet.readNext(position(0), position(1), 100)
  const slices = [{ position: position(0), start: 0, length: 1 }]

  renameSync(path, unmounted)
  await expect(read()).rejects.toMatchObject({ code: 'LOGLET_UNAVAILABLE' })
  await expect(loglet.readSlices(slices)).rejects.toMatchObject({ code: 'LOGLET_UNAVAILABLE' })
  renameSync(unmounted, path)
  expect(await read()).toMatchObject([{ kind: 'entry' }])
  expect(loglet.damage()).toEqual([])

  rmSync(join(path, logletsRoot, 'x'), { recursive: true })
  expect(await read()).toMatchObject([{ gap: 'lost' }])
})
