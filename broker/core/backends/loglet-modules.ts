// Loads the loglet providers of `logletModules` (docs/internals/loglets.md). A module runs with the broker's
// privileges, so only the local configuration can name one: never a request, a spec or the chain.

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import vm from 'node:vm'
import type * as loglets from '../../../loglets/index.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { leafKindOf, namePattern, redactSpec } from '../../../loglets/spec.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { ModuleMonitors } from './module-monitors.ts'

/** `close` is called after the provider's loglets are closed. */
type ModuleProvider = loglets.LogletProvider & { close?(): void | Promise<void> }

/** The default export of a module in `logletModules`. Each start of a broker calls it. */
export type LogletFactory = (context: {
  /** The broker's own `logloom/loglets`, for a module that cannot import it. */
  readonly loglets: typeof loglets
  readonly logger: BrokerLogger
}) => ModuleProvider | Promise<ModuleProvider>

const builtInKinds = ['striped', 'file', 'memory', 'native', 'zookeeper', 'etcd', 'kafka', 's3']
const loadTimeoutMs = 30_000
const closeTimeoutMs = 5000
const exportHint =
  'export a function that returns a LogletProvider as the default; see docs/internals/loglets.md'

export class LogletModules {
  readonly providers: ModuleProvider[] = []
  readonly monitors: ModuleMonitors[] = []
  private readonly logger: BrokerLogger

  constructor(logger: BrokerLogger) {
    this.logger = logger
  }

  /** `others` are the providers in `engines`. Call {@link close} after a failure too. @throws INVALID_CONFIG */
  async load(
    names: readonly string[],
    others: readonly loglets.LogletProvider[] = [],
  ): Promise<void> {
    const owners = new Map(builtInKinds.map(kind => [kind, 'Logloom']))
    for (const { kind } of others) owners.set(kind, 'the engines option')
    for (const name of names) {
      const provider = await createProvider(name, this.logger)
      this.providers.push(provider)
      const problem = findProblem(provider)
      if (problem !== undefined)
        throw invalidModule(name, `returned a provider ${problem}`, exportHint)
      const { kind } = provider
      if (owners.has(kind)) {
        const duplicate = `provides the kind "${kind}", as ${owners.get(kind)} does`
        throw invalidModule(name, duplicate, 'remove the module, or give its provider another kind')
      }
      owners.set(kind, name)
      this.monitors.push(new ModuleMonitors(provider))
      this.logger.info({ module: name, kind }, 'loaded a loglet provider')
    }
  }

  /** Does not rely on a module's `validate` to keep secrets out of the chain. @throws INVALID_SPEC */
  rejectSecrets(spec: string): void {
    const redacted = redactSpec(spec)
    if (redacted === spec || !this.providers.some(({ kind }) => kind === leafKindOf(spec))) return
    const message = `${redacted}: a spec is stored in the log and must not contain a secret`
    const hint = 'pass it to the loglet module in an environment variable or a file, on each broker'
    throw new LogloomError('INVALID_SPEC', message, {}, { hint })
  }

  /** Logs failures, because the shutdown must continue. Idempotent. */
  async close(): Promise<void> {
    for (const provider of this.providers.splice(0)) {
      try {
        await within(closeTimeoutMs, provider.close?.())
      } catch (error) {
        this.logger.warn(
          { kind: provider.kind, error: String(error) },
          'cannot close a loglet provider',
        )
      }
    }
  }
}

function within<T>(ms: number, result: T | Promise<T>): Promise<T> {
  return withTimeout(nodeClock, ms, Promise.resolve(result), () => {
    throw new Error(`it took more than ${ms} ms`)
  })
}

async function createProvider(name: string, logger: BrokerLogger): Promise<ModuleProvider> {
  const attempt = async <T>(step: string, run: () => T | Promise<T>): Promise<T> => {
    try {
      return await within(loadTimeoutMs, run())
    } catch (cause) {
      const hint = 'fix the module, or install its dependencies next to it'
      throw invalidModule(name, `failed to ${step}: ${String(cause)}`, hint, cause)
    }
  }
  const exported = await attempt('load', () => importModule(name))
  if (exported === undefined) {
    const hint = 'install the package, or start a relative path with ./'
    throw invalidModule(name, `was not found from ${process.cwd()}`, hint)
  }
  // A module that was compiled to CommonJS has its default export one level down.
  const factory = exported.default?.default ?? exported.default
  if (typeof factory !== 'function')
    throw invalidModule(name, 'has no function as its default export', exportHint)
  const context = { loglets: await import('../../../loglets/index.ts'), logger }
  const provider = await attempt('create its provider', () => factory(context))
  if (typeof provider === 'object' && provider !== null) return provider
  throw invalidModule(name, 'returned no provider', exportHint)
}

type Exports = { readonly default?: LogletFactory & Exports }

/** Resolves from the working directory, and a package also from Logloom's installation. Undefined if not found. */
async function importModule(name: string): Promise<Exports | undefined> {
  const specifier = /^file:/i.test(name) ? fileURLToPath(name) : name
  const parents = [
    resolve('logloom.json'),
    ...(name.startsWith('.') ? [] : [fileURLToPath(import.meta.url)]),
  ]
  for (const filename of parents) {
    let path: string
    try {
      path = createRequire(filename).resolve(specifier)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'MODULE_NOT_FOUND') continue
      if (code !== 'ERR_PACKAGE_PATH_NOT_EXPORTED') throw error
      // The package has only an `import` condition. Node has no stable API that resolves one from another directory.
      const importModuleDynamically = vm.constants.USE_MAIN_CONTEXT_DEFAULT_LOADER
      return vm.runInThisContext('name => import(name)', { filename, importModuleDynamically })(
        name,
      )
    }
    return import(pathToFileURL(path).href)
  }
  return undefined
}

function findProblem(provider: ModuleProvider): string | undefined {
  const { kind, scope, volatile } = provider
  if (typeof kind !== 'string' || !namePattern.test(kind)) {
    return `whose kind, ${kind}, is not 1 to 32 characters from a-z 0-9 -, starting with a letter`
  }
  if (!['process', 'node', 'cluster'].includes(scope))
    return `whose scope, ${scope}, is not process, node or cluster`
  if (typeof volatile !== 'boolean') return 'whose volatile is not true or false'
  const methods = ['validate', 'create', 'open', 'remove'] as const
  const missing = methods.filter(method => typeof provider[method] !== 'function')
  return missing.length === 0 ? undefined : `without ${missing.join(', ')}`
}

function invalidModule(name: string, problem: string, hint: string, cause?: unknown): LogloomError {
  const key = 'logletModules'
  return new LogloomError('INVALID_CONFIG', `${key}: ${name} ${problem}`, { key }, { hint, cause })
}
