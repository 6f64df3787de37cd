// Icons drawn for the console on a 24-pixel grid. They use the text color, and are hidden from
// screen readers because each has a label next to it.

export const icon = (path: string) =>
  function Icon({ size = 18 }: { size?: number }) {
    return (
      <svg width={size} height={size} viewBox="0 0 24 24" fill="none" stroke="currentColor" strokeWidth="1.7" strokeLinecap="round" strokeLinejoin="round" aria-hidden focusable="false">
        <path d={path} />
      </svg>
    )
  }

export const IconBucket = icon('M4 6c0-1.7 3.6-3 8-3s8 1.3 8 3-3.6 3-8 3-8-1.3-8-3zm0 0 2 13c.3 1.2 2.8 2 6 2s5.7-.8 6-2l2-13')
export const IconCluster = icon('M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01M12 7h5M12 17h5')
export const IconAccounts = icon('M4 21V5l8-2v18M12 8l8 2v11M2 21h20M7 9h2M7 13h2M7 17h2M15 13h2M15 17h2')
export const IconActivity = icon('M2 12h4l3-8 6 16 3-8h4')
export const IconUsers = icon('M9 11a4 4 0 1 0 0-8 4 4 0 0 0 0 8zM2 21v-1a6 6 0 0 1 6-6h2a6 6 0 0 1 6 6v1M16 3.500a4 4 0 0 1 0 7.200M19 14.500a6 6 0 0 1 3 5.200V21')
export const IconFolder = icon('M3 6.500A1.5 1.5 0 0 1 4.5 5H9l2 2.500h8.500A1.5 1.5 0 0 1 21 9v8.500a1.5 1.5 0 0 1-1.5 1.500h-15A1.5 1.5 0 0 1 3 17.500z')
export const IconFile = icon('M6 3h8l4 4v14H6zM14 3v4h4')
export const IconUpload = icon('M12 16V4M7 9l5-5 5 5M4 16v4h16v-4')
export const IconDownload = icon('M12 4v12M7 11l5 5 5-5M4 16v4h16v-4')
export const IconTrash = icon('M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M10 11v5M14 11v5')
export const IconRestore = icon('M4 5v5h5M4.5 10a8 8 0 1 1-.5 4')
export const IconClock = icon('M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18zM12 7v5l3 2')
export const IconLink = icon('M10 14a4 4 0 0 0 5.7 0l3.5-3.500a4 4 0 0 0-5.7-5.700L12.5 6M14 10a4 4 0 0 0-5.7 0l-3.5 3.500a4 4 0 0 0 5.7 5.700l1-1')
export const IconSettings = icon('M4 7h9M17 7h3M4 17h3M11 17h9M15 9.500a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5zM9 19.500a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5z')
export const IconSearch = icon('M11 18a7 7 0 1 0 0-14 7 7 0 0 0 0 14zM20 20l-4-4')
export const IconPlus = icon('M12 5v14M5 12h14')
export const IconClose = icon('M6 6l12 12M18 6 6 18')
export const IconCheck = icon('M5 12.500l4.5 4.500L19 7.5')
export const IconWarning = icon('M12 4 2.5 20h19zM12 10v4.500M12 17.500h.01')
export const IconInfo = icon('M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18zM12 11v5M12 8h.01')
export const IconRefresh = icon('M20 5v5h-5M19.5 10a8 8 0 1 0 .5 4')
export const IconSignOut = icon('M14 4H5v16h9M10 12h11M17 8l4 4-4 4')
export const IconSun = icon('M12 16a4 4 0 1 0 0-8 4 4 0 0 0 0 8zM12 2v2M12 20v2M4.9 4.900l1.4 1.400M17.7 17.700l1.4 1.400M2 12h2M20 12h2M4.9 19.100l1.4-1.400M17.7 6.300l1.4-1.4')
export const IconMoon = icon('M20 14.500A8.5 8.5 0 0 1 9.5 4a8.5 8.5 0 1 0 10.5 10.500z')
export const IconCopy = icon('M9 9h11v11H9zM5 15H4V4h11v1')
export const IconMove = icon('M3 5h6l2 2.500h10V19H3zM8 13.250h8M13 10.250l3 3-3 3')
export const IconTag = icon('M4 4h7.500l8.500 8.500-7.500 7.500L4 11.500zM8.500 8.500h.01')
export const IconPencil = icon('M4 20l1-4L16 5l3 3L8 19zM14 7l3 3')
export const IconEye = icon('M2 12s3.5-7 10-7 10 7 10 7-3.5 7-10 7-10-7-10-7zM12 15a3 3 0 1 0 0-6 3 3 0 0 0 0 6z')
export const IconLock = icon('M6 11h12v9H6zM8.5 11V8a3.5 3.5 0 0 1 7 0v3')
export const IconGlobe = icon('M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18zM3 12h18M12 3c2.5 2.5 3.5 5.5 3.5 9s-1 6.5-3.5 9c-2.5-2.5-3.5-5.5-3.5-9S9.5 5.5 12 3z')
export const IconDrive = icon('M3 13h18v6H3zM3 13l3-8h12l3 8M7 16h.01M11 16h.01')
export const IconChevron = icon('M9 6l6 6-6 6')
export const IconMore = icon('M5 12.5a.5.5 0 1 0 0-1 .5.5 0 0 0 0 1zM12 12.5a.5.5 0 1 0 0-1 .5.5 0 0 0 0 1zM19 12.5a.5.5 0 1 0 0-1 .5.5 0 0 0 0 1z')
export const IconTable = icon('M4 5h16v14H4zM4 10h16M4 14.500h16M10 10v9')
export const IconSend = icon('M4 8h15M15 4l4 4-4 4M20 16H5M9 12l-4 4 4 4')
export const IconKey = icon('M8 16a4 4 0 1 0 0-8 4 4 0 0 0 0 8zM12 12h9M18 12v4M15 12v3')

/** The project's logo, which shows shards that form a whole. */
export function Logo({ size = 24 }: { size?: number }) {
  return (
    <svg width={size} height={size} viewBox="0 0 32 32" fill="var(--o-brand)" aria-hidden focusable="false">
      <path d="M4 7 17 3l3 11-9 5zM22 6l6 6-3 9-5-4zM10 22l9-5 4 8-8 4z" />
    </svg>
  )
}
