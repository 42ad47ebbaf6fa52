package client_test

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/onecore"
)

func TestMain(m *testing.M) {
	onecore.CollectLessOften()
	m.Run()
}
