//! The two algorithms of THREAD. RFC 5256 §3
//!
//! Threads may be as deep as a mailbox is large, so nothing here recurses.

use std::{collections::HashMap, fmt::Write};

/// The budget of steps for detecting loops of references: this initial amount, plus [`LOOP_CHECK_STEPS_PER_LINK`] for each link. A link
/// whose check would exceed the budget is not made. Only malicious mail comes near the limit.
const INITIAL_LOOP_CHECK_STEPS: usize = 1 << 24;
const LOOP_CHECK_STEPS_PER_LINK: usize = 16;

/// The properties of a message that threading needs. Subjects and Message-IDs are stored as hashes.
#[derive(Debug, Clone)]
pub(crate) struct ThreadedMessage {
    /// The message's sequence number or UID, as it is sent in the reply.
    pub(super) number: u32,
    pub(super) date: i64,
    /// The hash of the base subject, or `None` if the base subject is empty.
    pub(super) subject: Option<u64>,
    /// Whether the subject marks the message as a reply or a forward.
    pub(super) is_reply: bool,
    pub(super) id: Option<u64>,
    pub(super) references: Vec<u64>,
}

/// The threads of a set of messages. A node is an index into `messages`. Higher numbers are dummy nodes, which stand for missing
/// messages.
pub(super) struct Forest<'a> {
    messages: &'a [ThreadedMessage],
    roots: Vec<usize>,
    children: HashMap<usize, Vec<usize>>,
}

impl<'a> Forest<'a> {
    /// Threads messages with the algorithm ORDEREDSUBJECT: the oldest message of each subject is the parent of the others.
    pub(super) fn by_subject(messages: &'a [ThreadedMessage]) -> Self {
        let mut forest = Self::new(messages, (0..messages.len()).collect());
        forest.sort();
        let mut first = HashMap::new();
        for node in std::mem::take(&mut forest.roots) {
            let root = *first.entry(forest.subject(node)).or_insert(node);
            forest.add(node, (root != node).then_some(root));
        }
        forest
    }

    /// Threads messages with the algorithm REFERENCES: links them by their references, removes dummies, and merges threads with
    /// the same subject.
    pub(super) fn by_references(messages: &'a [ThreadedMessage]) -> Self {
        let mut links = ParentLinks::from_references(messages);
        let mut forest = Self::new(messages, Vec::new());
        for node in 0..messages.len() {
            forest.add(node, links.parent_without_dummies(node, messages.len()));
        }

        // Dummy nodes stand for messages that are referenced but missing. Those that are left become roots of threads, except that a
        // dummy with a single child is replaced by that child.
        let dummies = forest
            .children
            .iter()
            .filter(|(node, _)| **node >= messages.len());
        forest
            .roots
            .extend(dummies.map(|(dummy, children)| match **children {
                [only] => only,
                _ => *dummy,
            }));

        forest.sort();
        forest.merge_subjects(links.nodes.len());
        forest.sort();
        forest
    }

    fn new(messages: &'a [ThreadedMessage], roots: Vec<usize>) -> Self {
        Self {
            messages,
            roots,
            children: HashMap::new(),
        }
    }

    fn add(&mut self, node: usize, parent: Option<usize>) {
        match parent {
            Some(parent) => self.children.entry(parent).or_default().push(node),
            None => self.roots.push(node),
        }
    }

    /// Sorts the roots and all siblings by date, using the first child's date for a dummy node (a missing message). Only roots can be
    /// dummies here. Steps 4 and 6 of REFERENCES in RFC 5256 §3.
    fn sort(&mut self) {
        let order = |message: Option<&ThreadedMessage>| message.map(|message| (message.date, message.number));
        for children in self.children.values_mut() {
            children.sort_by_key(|child| order(self.messages.get(*child)));
        }
        let mut roots = std::mem::take(&mut self.roots);
        roots.sort_by_cached_key(|root| order(self.first_message(*root)));
        self.roots = roots;
    }

    /// Merges threads whose roots have the same base subject. New dummy nodes get the numbers after `last`. Step 5 of REFERENCES
    /// in RFC 5256 §3.
    fn merge_subjects(&mut self, mut last: usize) {
        // Choose the root under which the threads of one subject are merged. `is_reply` gives `None` for a dummy node (a missing
        // message), so `min_by_key` prefers a dummy, and then a message that is no reply.
        let is_reply = |node: usize| self.messages.get(node).map(|message| message.is_reply);
        let mut subjects: HashMap<u64, Vec<usize>> = HashMap::new();
        for root in std::mem::take(&mut self.roots) {
            match self.subject(root) {
                Some(subject) => subjects.entry(subject).or_default().push(root),
                None => self.roots.push(root),
            }
        }

        for roots in subjects.values() {
            let Some(chosen) = roots.iter().copied().min_by_key(|root| is_reply(*root)) else {
                continue;
            };
            let mut top = chosen;
            for root in roots.iter().copied().filter(|root| *root != chosen) {
                let added = match (is_reply(top), is_reply(root)) {
                    (_, None) => self.children.remove(&root).unwrap_or_default(),
                    (None, _) | (Some(false), Some(true)) => vec![root],
                    _ => {
                        last += 1;
                        vec![std::mem::replace(&mut top, last), root]
                    }
                };
                self.children.entry(top).or_default().extend(added);
            }
            self.roots.push(top);
        }
    }

    fn subject(&self, node: usize) -> Option<u64> {
        self.first_message(node)?.subject
    }

    fn first_message(&self, node: usize) -> Option<&ThreadedMessage> {
        let first_child = || self.messages.get(*self.children.get(&node)?.first()?);
        self.messages.get(node).or_else(first_child)
    }

    /// The threads as they are sent, such as `(2)(3 6 (4 23)(44 7 96))`.
    pub(super) fn format_threads(&self) -> String {
        let mut text = String::new();

        // The stack holds the subtrees that are still to be written, with the next on top. `None` stands for a closing
        // parenthesis.
        let mut stack: Vec<_> = self.roots.iter().rev().map(Some).collect();
        while let Some(next) = stack.pop() {
            text.push(if next.is_some() { '(' } else { ')' });
            let Some(next) = next else { continue };
            let mut nodes = std::slice::from_ref(next);
            while let [only] = nodes {
                nodes = self.children.get(only).map_or(&[], Vec::as_slice);
                if let Some(message) = self.messages.get(*only) {
                    let _ = write!(
                        text,
                        "{}{}",
                        message.number,
                        if nodes.is_empty() { "" } else { " " }
                    );
                }
            }
            stack.push(None);
            stack.extend(nodes.iter().rev().map(Some));
        }
        text
    }
}

/// The parent links between messages and dummy nodes (which stand for missing messages), as built from References.
struct ParentLinks {
    nodes: Vec<NodeLink>,
    steps_left: usize,
}

#[derive(Clone, Default)]
struct NodeLink {
    parent: Option<usize>,
    was_parent: bool,
}

impl ParentLinks {
    /// Links each message to its parent by its references, and adds dummies for missing messages. Step 1 of REFERENCES in
    /// RFC 5256 §3.
    fn from_references(messages: &[ThreadedMessage]) -> Self {
        let mut links = Self {
            nodes: vec![NodeLink::default(); messages.len()],
            steps_left: INITIAL_LOOP_CHECK_STEPS,
        };

        // If several messages have the same Message-ID, the first owns it. Collecting in reverse lets it overwrite the others.
        let ids = messages.iter().enumerate().rev();
        let mut ids: HashMap<_, _> = ids
            .filter_map(|(node, message)| Some((message.id?, node)))
            .collect();

        for (node, message) in messages.iter().enumerate() {
            let mut parent = None;
            for id in &message.references {
                let child = *ids.entry(*id).or_insert_with(|| {
                    links.nodes.push(NodeLink::default());
                    links.nodes.len() - 1
                });
                if links.parent(child).is_none() {
                    links.link(child, parent);
                }
                parent = Some(child);
            }
            if links.parent(node) != parent {
                links.link(node, parent);
            }
        }
        links
    }

    fn parent(&self, node: usize) -> Option<usize> {
        self.nodes.get(node)?.parent
    }

    /// Replaces the parent of `child`. If the new link would create a loop, `child` is left without a parent.
    fn link(&mut self, child: usize, parent: Option<usize>) {
        self.steps_left += LOOP_CHECK_STEPS_PER_LINK;
        let was_parent = self.nodes.get(child).is_some_and(|child| child.was_parent);
        let mut ancestor = parent;
        while let Some(node) = ancestor.filter(|node| *node != child && self.steps_left > 0) {
            self.steps_left -= 1;
            ancestor = self.parent(node).filter(|_| was_parent);
        }
        self.set_parent(child, parent.filter(|_| ancestor.is_none()));
    }

    fn set_parent(&mut self, child: usize, parent: Option<usize>) {
        if let Some(child) = self.nodes.get_mut(child) {
            child.parent = parent;
        }
        if let Some(parent) = parent.and_then(|parent| self.nodes.get_mut(parent)) {
            parent.was_parent = true;
        }
    }

    /// The nearest ancestor of a node that is a real message, or else the dummy at the top of its thread. Path compression
    /// ensures that no chain of dummies is walked twice. Step 3 of REFERENCES in RFC 5256 §3.
    fn parent_without_dummies(&mut self, node: usize, first_dummy: usize) -> Option<usize> {
        let next = |node: &usize| self.parent(*node).filter(|_| *node >= first_dummy);
        let mut path: Vec<_> = std::iter::successors(self.parent(node), next).collect();
        let parent = path.pop();
        for dummy in path {
            self.set_parent(dummy, parent);
        }
        parent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(number: u32, id: u64, references: Vec<u64>) -> ThreadedMessage {
        ThreadedMessage {
            number,
            date: 0,
            subject: None,
            is_reply: false,
            id: Some(id),
            references,
        }
    }

    /// A message is a letter for its id, letters for its references, a digit for its subject, and `+` if it is a reply.
    #[test]
    fn references_and_subjects_make_threads() {
        for (messages, expected) in [
            ("", ""),
            ("a ba cab db e", "(1 2 (3)(4))(5)"),
            ("caxy a", "(2 1)"),
            ("axy bxz cw", "((1)(2))(3)"),
            ("a a ba", "(1 3)(2)"),
            ("aa bc cb", "(1)(3 2)"),
            ("a cab b", "(1)(3 2)"),
            ("a1+ b1 c1+", "(2 (1)(3))"),
            ("a1 b1+ c1 d1+", "((1 2)(3)(4))"),
            ("a1 bx1 cx2 dy1 ey3", "((1)(2)(3)(4)(5))"),
        ] {
            let members = (1..).zip(messages.split_whitespace()).map(|(number, word)| {
                let mut ids = word.bytes().filter(u8::is_ascii_alphabetic).map(u64::from);
                ThreadedMessage {
                    subject: word.bytes().find(u8::is_ascii_digit).map(u64::from),
                    is_reply: word.ends_with('+'),
                    ..member(number, ids.next().unwrap(), ids.collect())
                }
            });
            assert_eq!(
                Forest::by_references(&members.collect::<Vec<_>>()).format_threads(),
                expected,
                "{messages}"
            );
        }
    }

    #[test]
    fn a_thread_may_be_very_deep() {
        // Each even message has the next two as replies.
        let reply = |number: u32| member(number, number.into(), vec![u64::from(number - 1) & !1]);
        let text = Forest::by_references(&(2..=100_000).map(reply).collect::<Vec<_>>()).format_threads();
        assert!(text.starts_with("(2 (3)(4 (5)(6 "));
        assert!(text.ends_with(&format!("(100000{}", ")".repeat(50_000))));
    }
}
