//go:build integration

package manual

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// commonVariables configure node N of a three-node compose file, after the image's prefix. The nodes share one
// network stack here, so each listens on its own address.
var commonVariables = []string{
	"NODE_ID=N", "PROCESS_ROLES=broker,controller", "CONTROLLER_LISTENER_NAMES=CONTROLLER", "INTER_BROKER_LISTENER_NAME=IN",
	"CONTROLLER_QUORUM_VOTERS=1@kafka-1.example.com:9093,2@kafka-2.example.com:9093,3@kafka-3.example.com:9093",
	"LISTENERS=IN://10.0.0.N:19092,OUT://10.0.0.N:9092,CONTROLLER://10.0.0.N:9093",
	"ADVERTISED_LISTENERS=IN://kafka-N.example.com:19092,OUT://kafka-N.example.com:9092",
	"LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT,OUT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "MIN_INSYNC_REPLICAS=3",
}

const imageClusterID = "4L6g3nShT-eMCtK--X86sw"

func TestReplaceTheApacheImage(t *testing.T) {
	if o := newOperator(t); o != nil {
		jaas := `KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_olga="castle"; };`
		must(t, os.WriteFile(filepath.Join(o.dir, "jaas.conf"), []byte(jaas), 0o600))
		o.replaceImage("KAFKA_", "PLAIN", "CLUSTER_ID="+imageClusterID, "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", "KAFKA_OPTS=-Djava.security.auth.login.config=jaas.conf")
	}
}

func TestReplaceTheBitnamiImage(t *testing.T) {
	if o := newOperator(t); o != nil {
		o.replaceImage("KAFKA_CFG_", "SCRAM-SHA-512", "KAFKA_KRAFT_CLUSTER_ID="+imageClusterID, "KAFKA_CLIENT_USERS=olga", "KAFKA_CLIENT_PASSWORDS=castle")
	}
}

// replaceImage runs the default command of Barnabas's image in three environments of a Kafka image, and then again
// on the same directories.
func (o *operator) replaceImage(prefix, mechanism string, variables ...string) {
	defer o.killAll()
	o.sh("export BARNABAS_BROKERS=kafka-1.example.com:9092")
	olga := " --user olga --sasl-mechanism " + mechanism
	for round := range 2 {
		for id := 1; id <= 3; id++ {
			cmd := o.shell(o.t.Context(), fmt.Sprintf("exec barnabas serve --data-dir data%d --listen 0.0.0.0:9092 --http off", id))
			cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(o.env, variables, []string{"KAFKA_PORT=tcp://10.0.0.6:9092"}), io.Discard, o.t.Output()
			own := strings.NewReplacer("=N", fmt.Sprint("=", id), ".N:", fmt.Sprintf(".%d:", id), "-N.", fmt.Sprintf("-%d.", id))
			for _, v := range commonVariables {
				cmd.Env = append(cmd.Env, prefix+own.Replace(v))
			}
			must(o.t, cmd.Start())
			o.started = append(o.started, cmd.Process)
		}
		o.await("BARNABAS_PASSWORD=castle barnabas cluster status --wait 10s"+olga+" && echo healthy", "healthy")
		o.await("BARNABAS_PASSWORD=castle barnabas cluster status"+olga, "cluster "+imageClusterID+", 3 nodes")
		o.sh("seq 10 | BARNABAS_PASSWORD=castle barnabas produce orders" + olga)
		o.await("BARNABAS_PASSWORD=castle barnabas consume orders --from-beginning -n "+fmt.Sprint(10+10*round)+olga+" | wc -l", fmt.Sprint(10+10*round))
		o.sh("BARNABAS_PASSWORD=castle barnabas config describe topic orders" + olga + " | grep 'min.insync.replicas *3'")
		o.sh("! BARNABAS_PASSWORD=wrong barnabas topic list" + olga)
		for _, p := range o.started {
			must(o.t, p.Kill())
			_, _ = p.Wait() // The next round needs the ports and the directory locks.
		}
		o.started = nil
	}
}
