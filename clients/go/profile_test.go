package lockmgr

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
)

func TestProfileOnlyFillsInWhatTLSLacks(t *testing.T) {
	folder := t.TempDir()
	content := "LOCKMGR_ENDPOINTS=localhost:1\nLOCKMGR_CA=ca\nLOCKMGR_CERT=cert\nLOCKMGR_KEY=key"
	if err := os.WriteFile(filepath.Join(folder, "lockmgr.env"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	get := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, nil }
	for index, row := range []struct {
		own                *tls.Config
		takesCA, takesCert bool
	}{
		{&tls.Config{MinVersion: tls.VersionTLS13}, true, true},
		{&tls.Config{RootCAs: x509.NewCertPool()}, false, true},
		{&tls.Config{Certificates: []tls.Certificate{{}}}, true, false},
		{&tls.Config{GetClientCertificate: get}, true, false},
	} {
		config := Config{TLS: row.own}
		_, err := config.useProfile(folder)
		if err != nil || (config.CAFile != "") != row.takesCA || (config.CertFile+config.KeyFile != "") != row.takesCert {
			t.Errorf("row %d: %+v, %v", index, config, err)
		}
	}
}
