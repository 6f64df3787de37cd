// The configuration that the server embeds in the document, and the discovery of the S3 endpoint.

type Start = { version: string; region: string; ldap: boolean; oidc?: { issuer: string; client: string; role?: string }; s3Port: string; publicConsole?: string; publicS3?: string }

const meta = document.querySelector<HTMLMetaElement>('meta[name=ostraka]')!

export const start: Start = import.meta.env.DEV
  ? { version: 'development', region: 'us-east-1', ldap: false, s3Port: '9000' }
  : JSON.parse(meta.content)

/** The CSP nonce for style elements that libraries create. */
export const nonce = meta.dataset.nonce ?? ''

/** Returns the identifier of the store at an origin, or null if no Ostraka server there accepts this page. */
async function fetchStoreID(origin: string): Promise<string | null> {
  try {
    const response = await fetch(origin + '/-/ready', { credentials: 'omit', cache: 'no-store', signal: AbortSignal.timeout(5000) })
    return response.headers.get('X-Ostraka-Store')
  } catch {
    return null
  }
}

async function findEndpoint(): Promise<string> {
  if (start.publicS3 && location.origin === start.publicConsole) return start.publicS3
  const s3 = new URL(location.origin)
  s3.port = start.s3Port
  if (import.meta.env.DEV || start.publicConsole) return s3.origin
  // If a container publishes its ports under other numbers, this port is closed or belongs to another service.
  const [own, other] = await Promise.all([fetchStoreID(location.origin), fetchStoreID(s3.origin)])
  return own === null || own === other ? s3.origin : location.origin
}

/** The address of S3, IAM, STS and the admin API: behind the same proxy, on the S3 port of the page's host, or else on the console's own port. */
export const endpoint = await findEndpoint()

/** True if the S3 port was not found. The endpoint then accepts only signed requests, and is not meant for other clients. */
export const s3PortUnknown = endpoint === location.origin
