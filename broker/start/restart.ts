// Restarts a broker within its process when a trim has overtaken it (STATE_BEHIND). The engine and all connections
// refer to one state machine, so replacing the state takes a full start, which loads a checkpoint.

import { LogloomError } from '../../wire/errors.ts'
import type { Settings } from '../core/config/settings.ts'
import type { LogDirSettings } from '../core/host/log-dir-manager.ts'
import type { BrokerLogger } from '../core/host/logger.ts'

interface Restartable {
  readonly port: number
  readonly broker: unknown
  reloadCertificates(): void
  reloadLogDirs(settings: LogDirSettings): Promise<void>
  close(): Promise<void>
}

type Start<T> = (changed: Partial<Settings>, onFatal: (error: Error) => void) => Promise<T>

/** Starts a broker, and returns a handle that follows its restarts. Other fatal errors go to `onFatal`. */
export async function startWithRestarts<T extends Restartable>(
  start: Start<T>,
  onFatal: (error: Error) => void,
  logger: BrokerLogger,
): Promise<T> {
  let changed: Partial<Settings> = {}
  let isStopped = false
  let restarts: Promise<void> | undefined
  const restart = async (): Promise<void> => {
    await current.close()
    if (isStopped) return
    // The first start has dealt with the loss.
    current = await start({ ...changed, assumeLoss: false, port: current.port }, handleFatal)
    if (isStopped) await current.close()
  }
  const stop = (error: Error): void => {
    isStopped = true
    onFatal(error)
  }
  const handleFatal = (error: Error): void => {
    if (error instanceof LogloomError && error.code === 'STATE_BEHIND') {
      logger.warn({ code: error.code, error: error.message }, 'restarting from a checkpoint')
      // A broker can fall behind again before its start has returned.
      restarts = Promise.all([started, restarts]).then(restart).catch(stop)
    } else stop(error)
  }
  const started = start(changed, handleFatal)
  let current = await started
  // A restart may wait for other nodes, so this does not wait for it.
  const close = (): Promise<void> => {
    isStopped = true
    return current.close()
  }
  return {
    ...current,
    get broker(): unknown {
      return current.broker
    },
    reloadCertificates: () => current.reloadCertificates(),
    reloadLogDirs: async (settings: LogDirSettings) => {
      await current.reloadLogDirs(settings)
      changed = { logDirs: settings.logDirs, lostLogDirs: settings.lostLogDirs }
    },
    close,
    [Symbol.asyncDispose]: close,
  }
}
