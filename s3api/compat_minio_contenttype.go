package s3api

import (
	"cmp"
	"path"
	"strings"
)

const octetStream = "application/octet-stream"

// typeOfKey returns the type that MinIO gives to an upload with an empty Content-Type, or from a form
// without that field.
func typeOfKey(key string) string {
	return cmp.Or(typesByExtension[strings.ToLower(path.Ext(key))], octetStream)
}

// typesByExtension has the types that MinIO RELEASE.2025-01-20T14-49-07Z was observed to store for common
// extensions. Package mime is not used, because its results depend on the machine.
var typesByExtension = map[string]string{
	".7z":          "application/x-7z-compressed",
	".aac":         "audio/x-aac",
	".apk":         "application/vnd.android.package-archive",
	".avi":         "video/x-msvideo",
	".avif":        "image/avif",
	".bmp":         "image/x-ms-bmp",
	".bz2":         "application/x-bzip2",
	".css":         "text/css",
	".csv":         "text/csv",
	".doc":         "application/msword",
	".docx":        "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
	".epub":        "application/epub+zip",
	".flac":        "audio/x-flac",
	".gif":         "image/gif",
	".glb":         "model/gltf-binary",
	".gltf":        "model/gltf+json",
	".gz":          "application/gzip",
	".heic":        "image/heic",
	".heif":        "image/heif",
	".htm":         "text/html",
	".html":        "text/html",
	".ico":         "image/x-icon",
	".ics":         "text/calendar",
	".jpeg":        "image/jpeg",
	".jpg":         "image/jpeg",
	".js":          "text/javascript",
	".json":        "application/json",
	".m3u8":        "application/vnd.apple.mpegurl",
	".m4a":         "audio/x-m4a",
	".m4v":         "video/x-m4v",
	".map":         "application/json",
	".md":          "text/markdown",
	".mjs":         "text/javascript",
	".mkv":         "video/x-matroska",
	".mov":         "video/quicktime",
	".mp3":         "audio/mpeg",
	".mp4":         "video/mp4",
	".mpd":         "application/dash+xml",
	".mpeg":        "video/mpeg",
	".mpg":         "video/mpeg",
	".odp":         "application/vnd.oasis.opendocument.presentation",
	".ods":         "application/vnd.oasis.opendocument.spreadsheet",
	".odt":         "application/vnd.oasis.opendocument.text",
	".oga":         "audio/ogg",
	".ogg":         "audio/ogg",
	".ogv":         "video/ogg",
	".opus":        "audio/ogg",
	".otf":         "font/otf",
	".pdf":         "application/pdf",
	".png":         "image/png",
	".ppt":         "application/vnd.ms-powerpoint",
	".pptx":        "application/vnd.openxmlformats-officedocument.presentationml.presentation",
	".rar":         "application/x-rar-compressed",
	".rtf":         "text/rtf",
	".srt":         "application/x-subrip",
	".svg":         "image/svg+xml",
	".svgz":        "image/svg+xml",
	".tar":         "application/x-tar",
	".tif":         "image/tiff",
	".tiff":        "image/tiff",
	".ts":          "video/mp2t",
	".ttf":         "font/ttf",
	".txt":         "text/plain",
	".vtt":         "text/vtt",
	".wasm":        "application/wasm",
	".wav":         "audio/x-wav",
	".webm":        "video/webm",
	".webmanifest": "application/manifest+json",
	".webp":        "image/webp",
	".woff":        "font/woff",
	".woff2":       "font/woff2",
	".xhtml":       "application/xhtml+xml",
	".xls":         "application/vnd.ms-excel",
	".xlsx":        "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
	".xml":         "text/xml",
	".xz":          "application/x-xz",
	".yaml":        "text/yaml",
	".yml":         "text/yaml",
	".zip":         "application/zip",
}
