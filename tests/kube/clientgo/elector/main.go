// Command elector competes for a Lease with client-go's leader elector until its standard input ends. It writes the same
// log as our own candidates (examples/network_partition/log.py), and acts until its context is cancelled.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	beat        = 20 * time.Millisecond
	stall       = 100 * time.Millisecond
	actInterval = 20 * time.Millisecond
)

// now returns the seconds since boot, which are the same in all processes of this machine.
func now() float64 {
	var time unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &time); err != nil {
		log.Fatal(err)
	}
	return float64(time.Sec) + float64(time.Nsec)/1e9
}

// journal is the log of the run, to which all its processes append.
type journal struct {
	file *os.File
	who  string
}

func (j journal) write(at float64, what string, term int32, detail string) {
	line, err := json.Marshal([]any{at, j.who, what, term, detail})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := j.file.Write(append(line, '\n')); err != nil {
		log.Fatal(err)
	}
}

// noteStalls logs when this process could not run.
func (j journal) noteStalls() {
	for last := now(); ; {
		time.Sleep(beat)
		since := last
		last = now()
		if last-since > stall.Seconds() {
			j.write(last, "stalled", -1, fmt.Sprintf("%.3f", last-since))
		}
	}
}

// work acts while this process leads. The time of an act is one at which the context was certainly not cancelled.
func (j journal) work(ctx context.Context, term int32) {
	j.write(now(), "started", term, "")
	for {
		at := now()
		if ctx.Err() != nil {
			break
		}
		j.write(at, "act", term, "")
		time.Sleep(actInterval)
	}
	j.write(now(), "stopped", term, "")
}

func main() {
	path := flag.String("log", "", "the file to append to")
	who := flag.String("identity", "", "the name of this candidate")
	kubeconfig := flag.String("kubeconfig", "", "path of a kubeconfig")
	namespace := flag.String("namespace", "", "the namespace of the Lease")
	name := flag.String("lease", "", "the name of the Lease")
	duration := flag.Duration("lease-duration", 0, "how long others wait")
	deadline := flag.Duration("renew-deadline", 0, "how long a leader tries to renew")
	period := flag.Duration("retry-period", 0, "the time between two attempts")
	timeout := flag.Duration("request-timeout", 0, "the time-out of one request")
	release := flag.Bool("release", false, "release the Lease at the end")
	flag.Parse()

	file, err := os.OpenFile(*path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		log.Fatal(err)
	}
	j := journal{file, *who}
	go j.noteStalls()

	config, err := clientcmd.BuildConfigFromFlags("", *kubeconfig)
	if err != nil {
		log.Fatal(err)
	}
	config.Timeout = *timeout
	client := kubernetes.NewForConfigOrDie(config)
	lease := metav1.ObjectMeta{Namespace: *namespace, Name: *name}
	identity := resourcelock.ResourceLockConfig{Identity: *who}
	lock := &resourcelock.LeaseLock{LeaseMeta: lease, Client: client.CoordinationV1(), LockConfig: identity}

	ctx, end := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		end()
	}()
	var working sync.WaitGroup // client-go does not wait for the worker
	for ctx.Err() == nil {
		leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
			Lock:            lock,
			LeaseDuration:   *duration,
			RenewDeadline:   *deadline,
			RetryPeriod:     *period,
			ReleaseOnCancel: *release,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(ctx context.Context) {
					working.Add(1)
					defer working.Done()
					for ctx.Err() == nil { // client-go does not tell the number of the term
						held, err := client.CoordinationV1().Leases(*namespace).Get(ctx, *name, metav1.GetOptions{})
						if err == nil {
							j.work(ctx, *held.Spec.LeaseTransitions)
							return
						}
					}
				},
				OnStoppedLeading: func() {},
				OnNewLeader:      func(leader string) { j.write(now(), "saw", -1, leader) },
			},
		})
		working.Wait()
	}
}
