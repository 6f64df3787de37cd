import { Anchor, Text } from '@mantine/core'
import { useState } from 'react'
import t from '#text/settings'

/** Hides the path of a webhook's URL, which is the credential of many chat services. */
export const withoutPath = (url: string) => url.replace(/^(https?:\/\/[^/?]*)\/[^?]+/i, '$1/…')

/** Shows a target's URL. A webhook's path appears on request, to distinguish the webhooks of one host. */
export function TargetURL({ url, size }: { url: string; size: 'xs' | 'sm' }) {
  const [revealed, setRevealed] = useState(false)
  const { showPath, hidePath } = t.notifications.targets
  return (
    <Text size={size} style={{ overflowWrap: 'anywhere' }}>
      {revealed ? url : withoutPath(url)}{' '}
      {withoutPath(url) !== url && (
        <Anchor component="button" type="button" inherit underline="always" onClick={() => setRevealed(!revealed)}>
          {revealed ? hidePath : showPath}
        </Anchor>
      )}
    </Text>
  )
}
