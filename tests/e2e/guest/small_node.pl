# Starts the processes of a small node in the cgroup /small, and exits when all of them hold their memory.
# Arguments: the node's MiB, and then CGROUP,NAME,OOM_SCORE_ADJ,MIB for each process. After SIGUSR1, a process leaks.
use strict;

my ($limit, @processes) = @ARGV;
my $root = '/sys/fs/cgroup/small';

sub put {
    my ($path, $text) = @_;
    open my $file, '>', $path or die "$path: $!";
    syswrite $file, $text or die "$path: $!";
}

sub make_cgroup {
    my $path = $root;
    for my $name (split '/', shift) {
        put "$path/cgroup.subtree_control", '+cpu +memory';
        mkdir $path .= "/$name";
    }
    return $path;
}

mkdir $root or die "$root: $!";
put "$root/memory.max", $limit << 20;
pipe my $all_ready, my $ready;
for (@processes) {
    my ($cgroup, $name, $score_adj, $mib) = split ',';
    my $path = make_cgroup $cgroup;
    next if fork;
    put "$path/cgroup.procs", $$;
    put '/proc/self/oom_score_adj', $score_adj;
    $0 = "hog:$name";
    $SIG{USR1} = sub { $mib = 9999 };
    my @held;
    while (1) {
        while (@held < $mib) { push @held, 'x'; $held[-1] x= 1 << 20 }
        close $_ for $ready, *STDIN, *STDOUT, *STDERR;
        sleep 1;
    }
}
close $ready;
<$all_ready>;
