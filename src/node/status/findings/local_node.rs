//! Findings that only the host of a controller can make: about its process and its disk.

use std::path::Path;

use kraftd_protocol::program::Program;
use rustix::process::Pid;

use super::{Code, Finding, Step, commands::at_address};
use crate::{
    procfs::has_exited,
    status::{Level, NodeError, Report, SOCKET_NAME, text::span},
};

pub(super) fn slow_disk(report: &Report) -> Option<Finding> {
    let what = match (&report.node, report.node_error) {
        (Some(node), _) => format!(
            "Node {} has been waiting for its disk for {}. It cannot acknowledge records until the disk responds.",
            node.node_id,
            span(node.slow_disk_ms()? as i64)
        ),
        (None, Some(NodeError::NoSocket { pid })) if is_stuck(pid) => format!(
            "Process {pid} has exited, but still holds the lock on {}: the disk is stalled. The node can restart once the \
             disk responds.",
            report.dir.display()
        ),
        (None, _) => return None,
    };
    let check = format!(
        "Check the disk that holds {} (dmesg, iostat).",
        report.dir.display()
    );
    Some(Finding::new(Code::SlowDisk, what).first([Step::new(check)]))
}

fn is_stuck(pid: i32) -> bool {
    Pid::from_raw(pid).is_some_and(has_exited)
}

/// Reports that another node runs in the directory of the file.
pub(super) fn other_node(report: &Report) -> Option<Finding> {
    let (id, other) = (report.node_id?, report.node.as_ref()?.node_id);
    (id != other).then(|| {
        let dir = report.dir.display();
        let what = format!(
            "This is the file of controller {id}, but controller {other} runs in its directory \
             {dir}."
        );
        let action = "Correct node.id or log.dirs in this file. Delete nothing in that directory.";
        Finding::new(Code::NotChecked, what)
            .at(Level::Unknown)
            .first([Step::new(action)])
    })
}

/// Reports a process that has the directory of the node, and does not serve yet.
pub(super) fn starting(report: &Report) -> Option<Finding> {
    let (id, Some(NodeError::NoSocket { pid })) = (report.node_id?, report.node_error) else {
        return None;
    };
    (!is_stuck(pid) && !report.responds(id)).then(|| {
        let wait =
            "Wait a moment. It is a kraftd that is still loading its log, or a Java controller.";
        Finding::new(Code::LocalNodeSilent, no_socket(pid, &report.dir)).first([Step::new(wait)])
    })
}

/// Reports that this command could not ask the node of its file through the socket.
pub(super) fn silent(report: &Report) -> Option<Finding> {
    let (id, dir) = (report.node_id?, report.dir.display());
    let own = report.voters.iter().find(|it| it.id == id);
    let is_java = own.is_some_and(|it| matches!(it.program, Some(Program::Java(_))));
    let responds = report.responds(id);
    let what = match report.node_error? {
        NodeError::NotRunning if responds => format!(
            "A controller responds at the address of node {id}, but no kraftd is running in {dir}. It is a Java controller, \
             or it runs on another machine or in another directory."
        ),
        NodeError::NoSocket { pid } if responds && !is_java => no_socket(pid, &report.dir),
        NodeError::NoResponse if responds || own.is_none() => format!(
            "Node {id} is running, but did not respond on {dir}/{SOCKET_NAME}. It is still loading its log, or it is very \
             busy."
        ),
        NodeError::PermissionDenied => format!(
            "Cannot query node {id}: permission denied for {dir}/{SOCKET_NAME}. This report is based on the other voters."
        ),
        NodeError::NotRunning | NodeError::NoSocket { .. } | NodeError::NoResponse => return None,
    };
    let on_its_host =
        Step::new("Run kraftd status on the host of that node, as its user, and with its file.")
            .on(&[id]);
    let responding = report.voters.iter().find(|it| it.error.is_none());
    let by_address = responding.map(|it| {
        let command = at_address("status", &it.address(), report);
        Step::new("Name the quorum by an address.").run(command)
    });
    let finding = Finding::new(Code::LocalNodeSilent, what).first([on_its_host]);
    Some(finding.when("If you only want to see the quorum", by_address))
}

fn no_socket(pid: i32, dir: &Path) -> String {
    format!(
        "Process {pid} uses {}, but is not listening on {SOCKET_NAME} there.",
        dir.display()
    )
}
