// Runs the ```console sessions of README.md and docs/. Each page gets its own folder, shell and broker, unless it
// starts a broker itself. The page's samples with a file name are saved there first.
//
// `$ ` starts a command, `\` continues it, and the following lines are its output. Values that vary between runs are
// masked, and `…` matches anything. Background commands may print more than the page shows. ```sh blocks are for
// commands that cannot run here (root, systemd, other machines); only their syntax is checked.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { build } from 'esbuild'
import { expect, it, type TestContext, vi } from 'vitest'
import { freePort } from '../harness/free-port.ts'
import { rootDirectory } from '../repo/sources.ts'
import { startBrokerProcess } from '../support/broker-process.ts'
import { hasChromium, openBrowser } from '../support/browser/chromium.ts'
import type { Page } from '../support/docs/pages.ts'
import { nestPathOf } from '../support/docs/samples.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { createNestProject, hasNest } from './nest-project.ts'
import { Shell } from './shell.ts'

interface Command {
  readonly text: string
  readonly output: readonly string[]
}

function commandsOf(session: string): readonly Command[] {
  return [...session.matchAll(/^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)/gm)].map(
    ([, text = '', output = '']) => ({ text, output: linesOf(output) }),
  )
}

/** Values that vary between runs, and their placeholders. */
const masks: readonly (readonly [RegExp, string])[] = [
  [/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME'],
  [/\b[\d.]+ (ms|s|seconds?|minutes?)\b/g, 'DURATION'],
  [/\b[\d.]+ ([KMG]i)?B\b/g, 'SIZE'],
  [/\b\d+ entries\b/g, 'N entries'],
  [/\b([\da-f]{64}|[\da-z]{16})\b/g, 'ID'],
  [/"(timestamp|committedAt|lsn|topicId)":\d+/g, '"$1":0'],
  // Log positions.
  [/(\b(?:at|TIME|TAIL|APPLIED|POSITION) +|\bTIME-)\d+/g, '$1N'],
  [/\b\d+\.\.(\d+|\(tail\))/g, 'RANGE'],
  [/\b(pid|data)=\S+/g, '$1=X'],
  [/(127\.0\.0\.1|localhost):\d+/g, '$1:PORT'],
]

/** The lines of the output, masked and without padding. */
function linesOf(output: string): readonly string[] {
  return masks
    .reduce((text, [pattern, mask]) => text.replaceAll(pattern, mask), output)
    .split('\n')
    .map(line => line.replaceAll(/\s+/g, ' ').trim())
    .filter(line => line !== '')
}

/** Returns `output` if `shown` matches it, and otherwise `shown`, so that a mismatch prints a diff. */
function expected(shown: readonly string[], output: string): string {
  const text = shown.join('\n')
  const pattern = text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll('…', '[^]*')
  return new RegExp(`^${pattern}$`).test(output) ? output : text
}

/** Maps the ports from 5640 and 5740 up, which `logloom dev` uses, a web server's 8000 and Prometheus's 9090. */
const portsOf = (text: string, port: number): string =>
  text
    .replaceAll(/\b8000\b/g, '5646')
    .replaceAll(/\b9090\b/g, '5645')
    .replaceAll(/\b5([67]4\d)\b/g, (_, n: string) => String(port + Number(n) - 640))

/** A broker, unless the page starts one, and a shell that ends with the test. */
async function shellFor(
  { onTestFinished }: TestContext,
  startsBroker: boolean,
): Promise<{ shell: Shell; port: number }> {
  const folder = temporaryDirectory({ onTestFinished })
  // In this process, a broker would wait for vitest to transform the modules that it loads on demand.
  const broker = startsBroker ? undefined : await startBrokerProcess({ data: join(folder, 'data') })
  onTestFinished(async () => void (await broker?.kill('SIGKILL')))
  const port = broker
    ? Number(new URL(broker.url).port)
    : await freePort([1, 2, 3, 4, 5, 6, 100, 101, 102, 103, 104, 105, 106])
  const shell = new Shell(folder, port)
  onTestFinished(() => shell.end())
  return { shell, port }
}

const browserGuide = 'docs/develop/browsers.md'
export const hasSessions = ({ blocks }: Page): boolean =>
  blocks.some(({ language }) => language === 'console')

async function typePage({ blocks }: Page, test: TestContext): Promise<{ port: number }> {
  const sessions = blocks.filter(({ language }) => language === 'console').map(({ text }) => text)
  const needsKcat = sessions.some(text => text.includes('kcat '))
  test.skip(needsKcat && spawnSync('kcat', ['-V']).status !== 0, 'needs kcat')
  const needsPrometheus = sessions.some(text => text.includes('promtool '))
  test.skip(
    needsPrometheus && spawnSync('promtool', ['--version']).status !== 0,
    'needs Prometheus',
  )
  const needsNest = blocks.some(({ text }) => nestPathOf(text) !== undefined)
  test.skip(needsNest && !hasNest, 'needs LOGLOOM_TEST_DOCS')
  const startsBroker = sessions.some(text => /^\$ (npx )?logloom (start|dev)\b/m.test(text))
  const { shell, port } = await shellFor(test, startsBroker)
  if (needsNest) createNestProject(shell.cwd)
  for (const { text, file = nestPathOf(text) } of blocks)
    if (file !== undefined) shell.save(file, portsOf(text, port))
  const background: TypedCommand[] = []
  for (const session of sessions) await check(session, shell, port, background)
  return { port }
}

/** Longer than `health --wait 30` and the wait for background output, so that their errors are reported. */
const pageMs = 180_000

/** Declares the tests of these pages' sessions. */
export function testSessions(pages: readonly Page[]): void {
  // Pages run concurrently because they mostly wait.
  it.concurrent.for(pages.filter(hasSessions).filter(({ name }) => name !== browserGuide))(
    'the sessions of $name',
    { timeout: pageMs },
    async (page, test) => void (await typePage(page, test)),
  )

  const guide = pages.find(({ name }) => name === browserGuide)
  if (guide !== undefined) testBrowserGuide(guide)
}

function testBrowserGuide(guide: Page): void {
  it.skipIf(!hasChromium)(
    `the sessions of ${browserGuide}, its page for two users, and its React sample (needs Chromium)`,
    { timeout: pageMs },
    async test => {
      const { port } = await typePage(guide, test)
      const browser = await openBrowser()
      test.onTestFinished(() => browser.close())
      const { page } = browser
      const items = (): Promise<readonly string[]> => page.locator('li').allInnerTexts()
      const url = portsOf('http://127.0.0.1:8000/?user=', port)
      await page.goto(`${url}ann`)
      await expect.poll(items).toEqual(['For you: Your order has shipped'])
      await page.getByRole('textbox').fill('<b>hello</b>')
      await page.keyboard.press('Enter')
      await expect.poll(items).toContain('ann: <b>hello</b>')
      await page.goto(`${url}bob`)
      await expect.poll(items).toEqual(['ann: <b>hello</b>'])
      await page.addScriptTag({ type: 'module', content: await bundleReactSample(guide, port) })
      const paragraphs = (): Promise<readonly string[]> => page.locator('p').allInnerTexts()
      await expect.poll(paragraphs).toEqual(['ann: <b>hello</b>'])
      await page.getByRole('textbox').fill('hi')
      await page.keyboard.press('Enter')
      await expect.poll(paragraphs).toEqual(['ann: <b>hello</b>', 'bob: hi'])
      expect(browser.errors).toEqual([])
    },
  )
}

/** A script that renders the guide's `App` for Bob, with tokens from the guide's server. */
async function bundleReactSample({ blocks }: Page, port: number): Promise<string> {
  const sample = blocks.find(({ language }) => language === 'tsx')?.text ?? ''
  const contents = `${portsOf(sample, port)}
    import { createRoot } from 'react-dom/client'
    const token = () => fetch('/token?user=bob', { method: 'POST' }).then(response => response.text())
    createRoot(document.body.appendChild(document.createElement('div'))).render(<App user="bob" token={token} />)`
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: rootDirectory, loader: 'tsx' },
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    write: false,
  })
  return outputFiles[0]?.text ?? ''
}

interface TypedCommand {
  readonly text: string
  readonly shown: readonly string[]
  readonly output: () => string
}

/** `background` collects the page's background commands, whose output can appear in its later sessions too. */
async function check(
  session: string,
  shell: Shell,
  port: number,
  background: TypedCommand[],
): Promise<void> {
  const typed: TypedCommand[] = []
  for (const { text, output: shown } of commandsOf(session))
    typed.push({ text, shown, output: await shell.type(portsOf(text, port)) })
  expect(typed, session).not.toEqual([])

  background.push(...typed.filter(({ text }) => text.endsWith('&')))
  const compare = (): void => {
    const backgroundLines = new Set(background.flatMap(({ output }) => linesOf(output())))
    for (const { text, shown, output } of typed) {
      const printed = text.endsWith('&') ? [] : linesOf(output())
      const own = shown.filter(line => printed.includes(line) || !backgroundLines.has(line))
      const all = printed.join('\n')
      const message = `the background commands printed: ${[...backgroundLines].join('\n')}`
      expect(`$ ${text}\n${all}`, message).toBe(`$ ${text}\n${expected(own, all)}`)
    }
  }
  // Background output can arrive later.
  if (background.length > 0) await vi.waitFor(compare, { timeout: 60_000, interval: 50 })
  else compare()
}
