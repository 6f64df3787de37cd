import '@mantine/core/styles.css'
import './styles.css'
import { setNonce } from 'get-nonce'
import { createRoot } from 'react-dom/client'
import { forwardAuthResponse, returnPath } from './api/oidc'
import { ignoreRepeatedInput } from './components/repeatedInput'
import { App } from './shell/App'
import { nonce } from './start'

setNonce(nonce) // for the style that locks scrolling behind a dialog
ignoreRepeatedInput()
if (location.pathname === returnPath) forwardAuthResponse()
else createRoot(document.getElementById('root')!).render(<App />)
