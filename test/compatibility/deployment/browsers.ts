// Chromium and Firefox behind one small interface. Both accept the proxy's certificate, and resolve only `siteHost`.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { WebSocket } from 'ws'
import { openBrowser } from '../../support/browser/chromium.ts'
import { createDirectory, removeDirectorySync } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { siteHost } from './deployment.ts'

export interface Tab {
  /** Console errors and uncaught exceptions. */
  readonly errors: readonly string[]
  goto(url: string): Promise<unknown>
  /** Evaluates an expression and awaits it. The result must be JSON. */
  evaluate(expression: string): Promise<unknown>
  close(): Promise<void>
}

export async function openChromium(): Promise<Tab> {
  const browser = await openBrowser([
    '--ignore-certificate-errors',
    '--no-proxy-server',
    `--host-resolver-rules=MAP ${siteHost} 127.0.0.1, MAP * ~NOTFOUND`,
  ])
  return {
    errors: browser.errors,
    goto: url => browser.page.goto(url),
    evaluate: expression => browser.page.evaluate(expression),
    close: () => browser.close(),
  }
}

interface BidiMessage {
  readonly id?: number
  readonly type: 'success' | 'error' | 'event'
  readonly message?: string
  readonly result?: unknown
  readonly params?: { readonly level: string; readonly text: string }
}

/** Drives Debian's Firefox with WebDriver BiDi, because Playwright needs its own build. */
export async function openFirefox(): Promise<Tab> {
  const profile = createDirectory()
  const preferences = Object.entries({
    'network.dns.disabled': true,
    'network.dns.localDomains': siteHost,
    'network.proxy.type': 0,
    'network.trr.mode': 5,
  }).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`)
  writeFileSync(join(profile, 'user.js'), preferences.join(''))
  const args = ['--headless', '--no-remote', '--profile', profile, '--remote-debugging-port=0']
  const env = { ...process.env, HOME: profile }
  const child = spawn('firefox-esr', args, { env, stdio: ['ignore', 'ignore', 'pipe'] })
  const exited = once(child, 'exit')
  let log = ''
  child.stderr.on('data', text => (log += String(text)))
  const socket = new WebSocket(
    `${await until(() => /listening on (ws:\S+)\n/.exec(log)?.[1])}/session`,
  )
  await once(socket, 'open')

  const errors: string[] = []
  const responses = new Map<number, BidiMessage>()
  socket.on('message', (data: Buffer) => {
    const message = JSON.parse(String(data)) as BidiMessage
    if (message.id !== undefined) responses.set(message.id, message)
    else if (message.params?.level === 'error') errors.push(message.params.text)
  })
  let lastId = 0
  const call = async <T>(method: string, params: object): Promise<T> => {
    const id = ++lastId
    socket.send(JSON.stringify({ id, method, params }))
    const { type, message, result } = await until(() => responses.get(id))
    if (type === 'error') throw new Error(`${method}: ${message}`)
    return result as T
  }
  await call('session.new', { capabilities: { alwaysMatch: { acceptInsecureCerts: true } } })
  await call('session.subscribe', { events: ['log.entryAdded'] })
  const { context } = await call<{ context: string }>('browsingContext.create', { type: 'tab' })
  return {
    errors,
    goto: url => call('browsingContext.navigate', { context, url, wait: 'complete' }),
    evaluate: async source => {
      const expression = `Promise.resolve(${source}).then(value => JSON.stringify({ value }))`
      const { result, exceptionDetails } = await call<{
        result?: { value: string }
        exceptionDetails?: { text: string }
      }>('script.evaluate', { expression, target: { context }, awaitPromise: true })
      if (result === undefined) throw new Error(exceptionDetails?.text)
      return (JSON.parse(result.value) as { value: unknown }).value
    },
    close: async () => {
      await call('browser.close', {})
      await exited
      removeDirectorySync(profile)
    },
  }
}
