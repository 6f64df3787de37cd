package server

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/internal/config"
)

// Options configures Start. Only Drives is required.
type Options struct {
	// Drives lists the drive directories, normally one per mounted disk. At the first start they
	// must all exist and be empty, and the store is created on them. The server writes a marker for
	// each drive to .ostraka in the drive's parent directory.
	Drives []string
	// MetadataDirs lists optional directories, on SSDs, for the metadata of the drives. New drives
	// use them in turn. Start fails if the loss of one of these disks would lose data, unless
	// AcceptMetadataRisk is set.
	MetadataDirs       []string
	AcceptMetadataRisk bool
	// Address is the HOST:PORT of S3 and the admin API. The default is a free port on the loopback
	// interface.
	Address string
	// ConsoleAddress is the HOST:PORT of the web console. By default the console is disabled.
	ConsoleAddress string
	// AccessKey and SecretKey are the root credentials. If they are empty, the first start
	// generates a pair and stores it on the drives. The secret must have at least 16 characters.
	AccessKey, SecretKey string
	// MasterKeyFile is the path of a file that stores the master keys instead of the drives. A new
	// store creates the file if it does not exist.
	MasterKeyFile string
	// Region is the region of all buckets. The default is us-east-1.
	Region string
	// Profile is the erasure profile of a new store, such as 4+2 for four data and two parity
	// shards. The default depends on the number of drives.
	Profile string
	// Domains lists the base domains for virtual-hosted-style requests, BUCKET.DOMAIN.
	Domains []string
	// TLSCert and TLSKey are paths of PEM files. If they are set, the server uses HTTPS, and
	// reloads the files when they change.
	TLSCert, TLSKey string
	// Logger receives the server's logs. If nil, they are discarded.
	Logger *slog.Logger
}

// Start starts a standalone server, and returns once it is serving requests. The server stops when
// ctx is done or Close is called. One process can run several servers, each with its own drives.
func Start(ctx context.Context, o Options) (*Server, error) {
	cfg, err := config.Defaults(config.ServerRole)
	if err != nil {
		return nil, err
	}
	cfg.Drives, cfg.Domains, cfg.Profile, cfg.TLSCert, cfg.TLSKey = o.Drives, o.Domains, o.Profile, o.TLSCert, o.TLSKey
	cfg.MetadataDirs, cfg.AcceptMetadataRisk = o.MetadataDirs, o.AcceptMetadataRisk
	cfg.RootAccessKey, cfg.RootSecretKey = o.AccessKey, config.Secret(o.SecretKey)
	cfg.MasterKeyFile, cfg.ConsoleAddress = o.MasterKeyFile, cmp.Or(o.ConsoleAddress, config.ConsoleOff)
	cfg.Address, cfg.Region = cmp.Or(o.Address, "127.0.0.1:0"), cmp.Or(o.Region, cfg.Region)
	cfg.RegionConfigured = o.Region != ""
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	return NewSettings(cfg, new(slog.LevelVar), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))).Start(ctx, Process{EarliestTime: ProjectStart()})
}

// ProjectStart returns a time before this project existed. A clock that shows an earlier time is
// wrong.
func ProjectStart() time.Time { return time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC) }
