// The npm package, of which the image consists, has the listed files, and nothing else that lies in a clone.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { temporaryDirectory } from '../support/test-directory.ts'
import { rootDirectory } from './sources.ts'

const folders = ['docs', 'examples', 'grafana']
const strayNames = ['.env', 'admin-token', 'secret', 'tls.key', 'logloom.json', 'one.snapshot']

it('packs the tracked documentation and examples, and no file that was left beside them', () => {
  const tracked = execFileSync('git', ['ls-files', ...folders], {
    cwd: rootDirectory,
    encoding: 'utf8',
  })
    .trim()
    .split('\n')
  const built = ['dist/broker/index.js', 'dist/broker/console-files/index.html', 'dist/commit']
  const directories = new Set([
    '.',
    'broker/cli',
    ...[...tracked, ...built].map(file => dirname(file)),
  ])
  const strays = [...directories].flatMap(each => strayNames.map(name => join(each, name)))
  const clone = temporaryDirectory()
  for (const file of [...tracked, ...built, ...strays, 'examples/chat/config.js']) {
    mkdirSync(join(clone, dirname(file)), { recursive: true })
    writeFileSync(join(clone, file), '')
  }
  const manifest = JSON.parse(readFileSync(join(rootDirectory, 'package.json'), 'utf8')) as object
  writeFileSync(join(clone, 'package.json'), JSON.stringify({ ...manifest, scripts: {} }))

  const args = ['pack', '--dry-run', '--json', '--offline', '--no-update-notifier']
  const report = execFileSync('npm', args, { cwd: clone, encoding: 'utf8' })
  const [packed] = Object.values(JSON.parse(report) as { files: { path: string }[] }[])
  const shipped = tracked.filter(file => !/^grafana\/(source\/|tsconfig)/.test(file))
  expect(packed?.files.map(({ path }) => path).sort()).toEqual(
    [...shipped, ...built, 'package.json'].sort(),
  )
})
