// Who a connection is: its identities for the ACLs of nodes, and the principal that admits it to the port.
//
// Both come from `auth digest USER:PASSWORD`. If authentication is required, one such password must be a token of a
// principal that is an administrator or listed in `zookeeperPrincipals`.

import { createHash } from 'node:crypto'
import { LogloomError } from '../../../wire/errors.ts'
import { clusterName } from '../../core/security/grant.ts'
import type { Principal } from '../../core/security/principal.ts'
import { kindOf } from '../../core/security/secrets.ts'
import type { HandlerContext } from '../../service/context.ts'
import { reportDenied } from '../../service/request-pipeline.ts'
import { type Identities, superIdentity } from './state/acl.ts'
import { limits, overLimit } from './state/limits.ts'
import { type Failure, failures } from './state/protocol.ts'

/** Three base64url parts, of which the first is a JSON object. */
const jwtPattern = /^eyJ[\w-]*\.[\w-]+\.[\w-]+$/
const isToken = (text: string): boolean => kindOf(text) !== 'jwt' || jwtPattern.test(text)

export class Credentials {
  /** Replaced on each change. */
  identities: Identities
  /** Undefined while authentication is off or still missing. */
  principal: Principal | undefined
  private readonly context: HandlerContext
  private readonly address: string

  constructor(context: HandlerContext, address: string) {
    this.context = context
    this.address = address
    // Behind a proxy all clients have its address, so an `ip` entry would admit them all.
    this.identities = context.authorizer.isBehindProxy
      ? []
      : [`ip:${address.replace(/^::ffff:(?=\d+\.)/, '')}`]
  }

  get isAdmitted(): boolean {
    return this.principal !== undefined || !this.context.authenticator.required
  }

  /** Handles an `auth` request. @throws a retriable AUTHENTICATION_FAILED if the token cannot be checked now */
  async add(scheme: string | null, secret: string): Promise<Failure | undefined> {
    if (scheme === 'ip') return undefined
    if (scheme !== 'digest') return failures.authFailed
    const password = secret.slice(secret.indexOf(':') + 1)
    // Clients resend their credentials in any order, so other passwords may come before the token.
    const failure = !this.isAdmitted && isToken(password) && (await this.authenticate(password))
    if (failure) return failure
    // The user name goes into the log, and is the whole secret if that has no colon.
    const [name = ''] = secret.split(':', 1)
    const user = isToken(name) ? '' : name
    const identity = `digest:${user}:${createHash('sha1').update(secret, 'latin1').digest('base64')}`
    if (this.identities.includes(identity)) return undefined
    const bytes = this.identities.join('').length + identity.length
    if (bytes > limits.identityBytesMax)
      return overLimit(failures.authFailed, 'identityBytesMax', bytes, 'bytes of identities')
    this.identities = [...this.identities, identity]
    return undefined
  }

  /** Whether the token is neither expired nor revoked. */
  get isCurrent(): boolean {
    return this.principal === undefined || this.context.authenticator.isCurrent(this.principal)
  }

  /** Checks the grant again. Administrators pass the ACLs of nodes. @returns false if the connection must close */
  reauthorize(): boolean {
    const { context, principal, address } = this
    if (principal === undefined) return true
    const access = context.authorizer.accessOf(principal, address)
    const isAdministrator = access?.may('cluster', clusterName, 'alter') !== false
    const isListed = context.settings.zookeeperPrincipals.includes(principal.name)
    if (access !== undefined && (principal.scope !== undefined || !(isAdministrator || isListed))) {
      const denial = access.denial('cluster', clusterName, 'alter')
      reportDenied(context, { principal, address, name: 'zookeeper' }, 'zookeeper', denial)
      return false
    }
    const own = this.identities.filter(identity => identity !== superIdentity)
    this.identities = isAdministrator ? [...own, superIdentity] : own
    return true
  }

  private async authenticate(token: string): Promise<Failure | undefined> {
    try {
      this.principal = await this.context.authenticator.authenticate(token, this.address)
    } catch (error) {
      // The authenticator has logged and counted it.
      if (error instanceof LogloomError && !error.retriable) return failures.authFailed
      throw error
    }
    if (this.reauthorize()) return undefined
    const { name, scope } = this.principal
    this.principal = undefined
    const remedy =
      scope === undefined ? 'add it to zookeeperPrincipals' : 'use an API key, not a scoped token'
    return failures.authFailed.because(`${name} may not use the ZooKeeper port: ${remedy}`)
  }
}
