// API keys and SCRAM users. A new key's secret is shown once, and is neither stored nor sent to the broker.

import type { CreatedToken, ScramCredential, TokenListing } from '../../../client/index.ts'
import { actionsColumn, numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { badge, field, h, modal, note, panel } from '../dom.ts'
import { dateTime } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { ttlOf } from '../typed-values.ts'
import { polled, type ViewContext } from '../view.ts'

export function keyList(context: ViewContext): HTMLElement {
  const list = pagedTable<TokenListing>(
    'API keys',
    [
      textColumn('Principal', k => k.principal),
      { title: 'Key id', value: k => k.tokenId, cell: k => h('code', {}, k.tokenId) },
      textColumn('Description', k => k.description),
      textColumn('Created', k => dateTime(k.createdAt)),
      { title: 'Expires', value: expiryOf, cell: expiryCell },
      actionsColumn(k =>
        actionButton(context, 'Revoke', () => revokeKey(context, k), {
          subject: k.tokenId,
          needs: 'alter',
        }),
      ),
    ],
    'No API keys.',
    actionButton(context, 'New API key', () => createKey(context), { needs: 'alter' }),
  )
  return polled(context, () => context.client.admin().listTokens(), list.show, panel(list.element))
}

const expiryOf = ({ expiresAt }: TokenListing): string =>
  expiresAt === null ? 'never' : dateTime(expiresAt)

function expiryCell(key: TokenListing): HTMLElement {
  const hasExpired = (key.expiresAt ?? Infinity) <= Date.now()
  return h('span', {}, expiryOf(key), ' ', hasExpired && badge('expired', 'bad'))
}

function createKey({ client }: ViewContext): DialogAction {
  const principal = input('principal', { required: true, placeholder: 'User:alice' })
  const description = input('description')
  const ttl = input('ttl', { placeholder: 'never, or 12h, 30d' })
  return {
    title: 'New API key',
    submit: 'Create',
    body: [
      field('Principal', principal, true),
      field('Description', description, true),
      field('Expires in', ttl),
    ],
    run: async () => {
      const ttlMs = ttlOf(ttl) ?? undefined
      const key = await client.admin().createToken({
        principal: principal.value.trim(),
        description: description.value,
        ...(ttlMs !== undefined && { ttlMs }),
      })
      // After this dialog has closed, so that the focus returns to the page in the end.
      setTimeout(() => void showSecret(key))
      return `Created the API key ${key.tokenId}.`
    },
  }
}

function showSecret({ principal, token }: CreatedToken): Promise<void> {
  const secret = input('secret', { readonly: true, value: token, class: 'mono' })
  const status = h('p', { 'aria-live': 'polite' })
  const copy = async (): Promise<void> => {
    secret.select()
    try {
      await navigator.clipboard.writeText(token)
      status.textContent = 'Copied.'
    } catch {
      status.textContent = 'The browser blocks the clipboard. Copy the selected text yourself.'
    }
  }
  return modal(`API key of ${principal}`, undefined, end => [
    h('p', { class: 'warn' }, 'Copy the key now. It cannot be shown again.'),
    field('Secret key', secret, true),
    status,
    h(
      'div',
      { class: 'buttons' },
      h('button', { type: 'button', onclick: () => end(undefined) }, 'Close'),
      h('button', { type: 'button', class: 'main', onclick: () => void copy() }, 'Copy'),
    ),
  ])
}

function revokeKey({ client }: ViewContext, { tokenId, principal }: TokenListing): DialogAction {
  const effect = 'Its connections are closed, and the tokens that it minted become invalid.'
  return {
    title: 'Revoke the API key?',
    submit: 'Revoke',
    typed: principal,
    body: [h('p', {}, `This revokes the key ${tokenId} of ${principal}. ${effect}`)],
    run: async () => `Revoked ${(await client.admin().revokeToken(tokenId)).tokenId}.`,
  }
}

export function scramUserList(context: ViewContext): HTMLElement {
  const list = pagedTable<ScramCredential>(
    'SCRAM users',
    [
      textColumn('Principal', u => u.principal),
      textColumn('Mechanism', u => u.mechanism),
      numberColumn('Iterations', u => u.iterations),
      textColumn('Created', u => dateTime(u.createdAt)),
      actionsColumn(u =>
        actionButton(context, 'Delete', () => deleteScramUser(context, u), {
          subject: `${u.principal} ${u.mechanism}`,
          needs: 'alter',
        }),
      ),
    ],
    'No SCRAM users.',
  )
  const hint = note('Create users and change passwords with ', h('code', {}, 'kafka-configs'), '.')
  const load = (): Promise<readonly ScramCredential[]> =>
    context.client.admin().listScramCredentials()
  return polled(context, load, list.show, panel(list.element, hint))
}

function deleteScramUser({ client }: ViewContext, credential: ScramCredential): DialogAction {
  const { principal, mechanism } = credential
  const subject = `the ${mechanism} password of ${principal}`
  return {
    title: 'Delete the password?',
    submit: 'Delete',
    typed: principal,
    body: [h('p', {}, `This deletes ${subject}, and closes the connections that use it.`)],
    run: async () => {
      await client.admin().deleteScramCredential(credential)
      return `Deleted ${subject}.`
    },
  }
}
