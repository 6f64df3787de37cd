import { icon, IconFile, IconTable } from './icons'

const types = [
  {
    name: 'image',
    extensions: 'avif bmp cr2 dng gif heic ico jpeg jpg nef png psd svg tif tiff webp',
    Icon: icon('M4 5h16v14H4zM4 16l5-5 4 4 2.5-2.5L20 17M15.5 9h.01'),
  },
  { name: 'video', extensions: 'avi m4v mkv mov mp4 mpeg mpg webm wmv', Icon: icon('M3 6h13v12H3zM16 10l5-3v10l-5-3') },
  {
    name: 'audio',
    extensions: 'aac aiff flac m4a mp3 oga ogg opus wav',
    Icon: icon('M9 17.5V6l10-2v11.5M9 17.5a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0zM19 15.5a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0z'),
  },
  {
    name: 'archive',
    extensions: '7z bz2 deb gz iso jar lz4 rar rpm tar tgz whl xz zip zst',
    Icon: icon('M3 5h18v4H3zM5 9v10h14V9M10 13h4'),
  },
  { name: 'table', extensions: 'arrow avro csv db ods orc parquet sqlite tsv xls xlsx', Icon: IconTable },
  {
    name: 'code',
    extensions: 'c cpp css go h htm html java js json jsonl jsx mjs ndjson php py rb rs sh sql tf toml ts tsx xml yaml yml',
    Icon: icon('M8 7l-5 5 5 5M16 7l5 5-5 5M13.5 5l-3 14'),
  },
  {
    name: 'document',
    extensions: 'doc docx epub log md odp odt pdf ppt pptx rst rtf txt',
    Icon: icon('M6 3h8l4 4v14H6zM14 3v4h4M9 12h6M9 16h6'),
  },
]

const byExtension = new Map(types.flatMap((type) => type.extensions.split(' ').map((extension) => [extension, type])))

/** Shows the icon for an object's file type. The type comes from the key's extension, because listings have no content types. */
export function FileIcon({ name }: { name: string }) {
  const extension = /\.([a-z\d]+)$/i.exec(name)?.[1].toLowerCase() ?? ''
  const type = byExtension.get(extension)
  const Icon = type?.Icon ?? IconFile
  return (
    <span data-file-type={type?.name ?? 'other'} style={{ display: 'contents' }}>
      <Icon />
    </span>
  )
}
