// What SIGHUP reloads: the certificates, and the log directories in ./logloom.json. An error is logged and changes
// nothing else.

import { LogloomError } from '../../../wire/errors.ts'
import { resolveSettings } from '../../applications/settings.ts'
import type { Settings } from '../../core/config/settings.ts'
import type { LogDirSettings } from '../../core/host/log-dir-manager.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import { readSettingsFile } from '../../core/host/settings-file.ts'
import type { Hangup } from './hangup.ts'

/** The parts of a node that are ready to reload. */
interface Reloadable {
  readonly reloadCertificates?: () => void
  readonly reloadLogDirs?: (settings: LogDirSettings) => Promise<void>
}

/** Returns a function that makes SIGHUP reload a node; call it again as the node starts. */
export function reloadOnHangup(
  hangup: Hangup,
  flags: Readonly<Record<string, unknown>>,
  initial: Settings,
  logger: BrokerLogger,
): (node: Reloadable) => void {
  const hasCertificates = initial.tlsCertFile !== '' || initial.peerTlsCertFile !== ''
  let hasLogDirs = initial.logDirs.length > 0
  const reload = async ({ reloadCertificates, reloadLogDirs }: Reloadable): Promise<void> => {
    if (hasCertificates) reloadCertificates?.()
    const settings = resolveSettings({ flags, env: process.env, file: readSettingsFile() })
    hasLogDirs ||= settings.logDirs.length > 0
    if (hasLogDirs && reloadLogDirs !== undefined) {
      await reloadLogDirs(settings)
      logger.info({ logDirs: settings.logDirs }, 'reloaded the log directories')
    } else if (hasLogDirs) logger.warn({}, 'log directories are not reloaded during startup')
    else if (!hasCertificates)
      logger.info({}, 'ignoring SIGHUP: there are no certificates or log directories to reload')
  }
  const report = (error: Error): void => {
    const { code, hint } = error instanceof LogloomError ? error : { code: 'INTERNAL', hint: '' }
    logger.error({ code, error: error.message, hint }, 'the log directories were not reloaded')
  }
  const listen = (node: Reloadable): void =>
    hangup.listen(() => {
      if (!hasCertificates && hangup.isTerminalClosed) hangup.end()
      else reload(node).catch(report)
    })
  // With certificates, a signal stays pending until they are loaded.
  if (!hasCertificates) listen({})
  return listen
}
