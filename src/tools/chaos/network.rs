//! Every node has its own host: a network namespace with a link to the bridge where the clients are. Network faults
//! are rules, routes or queues in the node's namespace. Nothing is ever removed, so this may only run in the sandbox.

use std::{
    fs::{self, File},
    io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
    time::Duration,
};

use kraftd_protocol::NodeId;

use super::{
    error::{ChaosError, Result, cannot},
    sandbox::{RANDOMLY, REJECT, SLOW_QUEUES, THROTTLE, tool},
    slow_router::SlowRouter,
};

/// The host of all clients.
pub const CLIENTS: NodeId = NodeId(254);
/// The port at which brokers serve clients.
pub const CLIENT_PORT: u16 = 9092;
/// Its port for the relay is this much higher.
pub(crate) const RELAY_PORT_DISTANCE: u16 = 300;
/// The addresses of all nodes, but not that of the clients.
const NODES: &str = "10.0.0.0/25";

/// A fault in a host's network. A host has at most one at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// No packet gets to these hosts or comes from them.
    CutOff(Vec<NodeId>),
    /// No packet comes from these hosts, but packets to them arrive.
    Deaf(Vec<NodeId>),
    /// No packet gets to these hosts, but packets from them arrive.
    Mute(Vec<NodeId>),
    /// This percentage of all packets is lost, in both directions.
    Lossy(u64),
    Slow,
    /// No packet gets to [`CLIENT_PORT`], from any host.
    ListenerBlocked,
    /// All connections with other nodes are reset once.
    Reset,
    /// Each packet from these hosts is answered with a reset.
    Rejecting(Vec<NodeId>),
    /// Packets to other nodes take this much longer.
    Delayed(Duration),
    /// The host sends 1 Mbit/s.
    Throttled,
    /// Packets to other nodes are lost if they have more than 1,400 bytes.
    WrongMtu,
}

pub struct Network {
    /// Has a file for each namespace.
    folder: PathBuf,
    /// Starts with the first delay.
    router: OnceLock<SlowRouter>,
}

impl Network {
    /// Creates the bridge, and a host for each node.
    pub fn create(folder: &Path, ids: &[NodeId]) -> Result<Network> {
        fs::create_dir_all(folder).map_err(cannot("create", folder))?;
        let network = Network {
            folder: folder.to_owned(),
            router: OnceLock::new(),
        };
        let ip = |words: &str| tool(Command::new("ip").args(words.split(' ')));
        ip("link set lo up")?;
        ip("link add hub type bridge")?;
        ip(&format!("addr add {}/24 dev hub", address(CLIENTS)))?;
        ip("link set hub up")?;
        for id in ids {
            let file = network.file(*id);
            File::create(&file).map_err(cannot("create", &file))?;
            tool(
                Command::new("unshare")
                    .arg(format!("--net={}", file.display()))
                    .arg("true"),
            )?;
            let link = format!("link add node-{id} type veth peer name eth0 netns");
            tool(Command::new("ip").args(link.split(' ')).arg(&file))?;
            ip(&format!("link set node-{id} master hub up"))?;
            network.run(*id, &format!("ip addr add {}/24 dev eth0", address(*id)))?;
            network.run(*id, "ip link set eth0 up")?;
            network.run(*id, "ip link set lo up")?;
        }
        Ok(network)
    }

    /// Returns a command that runs the program in its arguments on a node's host.
    pub fn enter(&self, id: NodeId) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.file(id).display()));
        command
    }

    pub fn begin(&self, id: NodeId, trouble: &Trouble) -> Result<()> {
        let hosts = |side: &str, peers: &[NodeId]| {
            let peers: Vec<String> = peers.iter().map(|id| address(*id).to_string()).collect();
            format!("ip {side} {{ {} }}", peers.join(", "))
        };
        let rule = |side, peers| format!("{} drop;", hosts(side, peers));
        let (input, output) = match trouble {
            Trouble::CutOff(peers) => (rule("saddr", peers), rule("daddr", peers)),
            Trouble::Deaf(peers) => (rule("saddr", peers), String::new()),
            Trouble::Mute(peers) => (String::new(), rule("daddr", peers)),
            Trouble::ListenerBlocked => (
                format!(
                    "tcp dport {{ {CLIENT_PORT}, {} }} drop;",
                    CLIENT_PORT + RELAY_PORT_DISTANCE
                ),
                String::new(),
            ),
            Trouble::Lossy(percent) => {
                let rule = format!("{RANDOMLY} {percent} drop;");
                (rule.clone(), rule)
            }
            Trouble::Rejecting(peers) => (
                format!("{} {REJECT};", hosts("saddr", peers)),
                String::new(),
            ),
            Trouble::Reset => {
                return self.run(id, &format!("ss -Ktn state established dst {NODES}"));
            }
            Trouble::Delayed(delay) => return self.delay(id, *delay),
            Trouble::WrongMtu => (
                String::new(),
                format!("ip daddr {NODES} ip length > 1400 drop;"),
            ),
            Trouble::Throttled => {
                return self.run(id, &format!("tc qdisc add dev eth0 root {THROTTLE}"));
            }
            Trouble::Slow => {
                let add = |queue| self.run(id, &format!("tc qdisc add dev eth0 root {queue}"));
                return add(SLOW_QUEUES[0]).or_else(|_| add(SLOW_QUEUES[1]));
            }
        };
        let chain = |hook: &str, rule: &str| {
            format!("chain on_{hook} {{ type filter hook {hook} priority 0; {rule} }};")
        };
        let (input, output) = (chain("input", &input), chain("output", &output));
        self.run(id, &format!("nft table ip faults {{ {input} {output} }}"))
    }

    pub fn end(&self, id: NodeId, trouble: &Trouble) -> Result<()> {
        match trouble {
            Trouble::Slow | Trouble::Throttled => self.run(id, "tc qdisc del dev eth0 root"),
            Trouble::Reset => Ok(()),
            Trouble::Delayed(_) => self.run(id, &format!("ip route del {NODES}")),
            _ => self.run(id, "nft delete table ip faults"),
        }
    }

    /// Routes a host's packets through this process.
    fn delay(&self, id: NodeId, delay: Duration) -> Result<()> {
        let set = self
            .router()
            .and_then(|it| it.set_delay(address(id), delay));
        let action = "delay packets".to_owned();
        set.map_err(|source| ChaosError::Io { action, source })?;
        // Otherwise a virtual link carries packets that are larger than its MTU.
        self.run(id, "ip link set eth0 gso_max_segs 1")?;
        self.run(
            id,
            &format!("ip route add {NODES} via {}", address(CLIENTS)),
        )
    }

    fn router(&self) -> io::Result<&SlowRouter> {
        if let Some(router) = self.router.get() {
            return Ok(router);
        }
        // A namespace inherits this setting. With it, the kernel would forward each packet at once.
        fs::write("/proc/sys/net/ipv4/conf/hub/forwarding", "0")?;
        let router = SlowRouter::start(address(CLIENTS))?;
        Ok(self.router.get_or_init(|| router))
    }

    fn run(&self, id: NodeId, line: &str) -> Result<()> {
        tool(self.enter(id).args(line.split_whitespace()))
    }

    fn file(&self, id: NodeId) -> PathBuf {
        self.folder.join(id.to_string())
    }
}

/// Returns the address of a host. Ids are below 255.
pub fn address(id: NodeId) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, id.0 as u8)
}
