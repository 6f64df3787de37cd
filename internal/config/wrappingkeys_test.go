package config

import (
	"encoding/base64"
	"io/fs"
	"strings"
	"testing"
)

func TestWrappingKeysComeFromMinIOsVariables(t *testing.T) {
	key := Secret(strings.Repeat("k", wrappingKeySize))
	value := "name:" + base64.StdEncoding.EncodeToString([]byte(key))
	for _, c := range []struct {
		state        DriveState
		env          string
		want         WrappingKeys
		warns, fails bool
	}{
		{state: DrivesNew, env: minioRootVariables + "MINIO_KMS_SECRET_KEY=" + value, want: WrappingKeys{Current: key}},
		{state: DrivesInUse, env: "MINIO_KMS_SECRET_KEY_PREVIOUS=" + value, want: WrappingKeys{Previous: key}},
		{state: DrivesNew, env: minioRootVariables + "MINIO_KMS_SECRET_KEY_FILE=" + imageKeyFile},
		{state: DrivesNew, env: minioRootVariables + "MINIO_KMS_SECRET_KEY_FILE=/missing", fails: true},
		{state: DrivesNew, env: minioRootVariables + "MINIO_KMS_SECRET_KEY=name:c2hvcnQ=", fails: true},
		{state: DrivesInMinIOMode, env: minioRootVariables + "MINIO_KMS_SECRET_KEY=name:c2hvcnQ=", warns: true},
		{state: DrivesNew, env: "MINIO_KMS_SECRET_KEY_FILE=/missing", fails: true},
		{state: DrivesNew, env: "MINIO_KMS_SECRET_KEY=name:c2hvcnQ=", fails: true},
		{state: DrivesInUse, env: "MINIO_KMS_SECRET_KEY_FILE=/missing", warns: true},
	} {
		s, warnings, err := loadMinIO(t, c.state, "/d", c.env)
		if err == nil {
			if problem := s.WrappingKeys.Problem; strings.Contains(problem, WrappingKeyVariable) != c.warns {
				t.Errorf("%+v: the problem for the doctor is %q", c, problem)
			}
			s.WrappingKeys.Problem = ""
		}
		if (err != nil) != c.fails || strings.Contains(warnings, WrappingKeyVariable) != c.warns || err == nil && s.WrappingKeys != c.want {
			t.Errorf("%+v: got the warnings %q and the error %v, or other keys", c, warnings, err)
		}
	}

	keys, err := ReadWrappingKeys([]string{"MINIO_KMS_SECRET_KEY_FILE=kms"}, func(name string) ([]byte, error) {
		if name != "/run/secrets/kms" {
			return nil, fs.ErrNotExist
		}
		return []byte(value + "\r\n"), nil
	})
	if err != nil || keys.Current != key {
		t.Errorf("the key from a file is wrong, or the error is %v", err)
	}
}
