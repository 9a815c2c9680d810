//! The ActiveSync clients of an account.

use operation_schema::Problem;
use store::{
    command::{Command, Save, WakeAccount},
    key::collection::DEVICES,
    read::device::{HIDDEN_NAMES_FORMAT_LEVEL, clear_name, devices, hidden_name},
    record::collection::Device,
};

use crate::{
    error::{GroupwareError, Result},
    reader::is_name,
    user::{User, retry},
};

/// The [fact](Device::facts) with the fingerprint of a device's app password. A name can be given to another password later.
pub const APP_PASSWORD_FACT: &str = "app-password";

/// How many devices an account may have.
const MAX_DEVICES: usize = 30;
/// How often a change of a device is tried when it conflicts with a concurrent request.
const MAX_ATTEMPTS: usize = 20;

impl User {
    /// The user's devices, by id.
    pub async fn devices(&self) -> Result<Vec<Device>> {
        let stored = self.stored_devices().await?;
        Ok(stored.into_iter().map(|(_, device)| device).collect())
    }

    /// The device with an id.
    pub async fn device(&self, id: &str) -> Result<Option<Device>> {
        Ok(self.stored_device(id).await?.map(|(_, device)| device))
    }

    /// Changes a device, which is created if it is unknown. `change` is called again if another request was faster.
    pub async fn change_device(
        &self,
        id: &str,
        mut change: impl FnMut(&mut Device) + Send,
    ) -> Result<Device> {
        if !is_name(id) {
            return Err(GroupwareError::BadName);
        }
        for _ in 0..MAX_ATTEMPTS {
            let stored = self.stored_device(id).await?;
            let mut new = match &stored {
                Some((_, old)) => old.clone(),
                None => self.new_device(id),
            };
            change(&mut new);

            let kept = match &stored {
                Some((name, old)) => self.replace_device(name, old, &new).await,
                None => self.add_device(&new).await,
            };
            match kept {
                Err(GroupwareError::Raced) => {}
                kept => return kept.map(|()| new),
            }
        }
        Err(GroupwareError::Raced.problem().into())
    }

    /// Forgets a device. If the device connects again, it is treated as new.
    pub async fn remove_device(&self, id: &str) -> Result<()> {
        // Retry on a conflict, because the sweeper (the store's garbage collector) may rename the device's record meanwhile.
        retry(|| async {
            let (name, device) = self.stored_device(id).await?.ok_or(GroupwareError::NotFound)?;
            let delete = Save::delete(&DEVICES, self.tenant, &name).replacing(Some(&device))?;
            self.commit(vec![Command::Save(delete), self.wake()])
                .await
                .map(drop)
        })
        .await
    }

    fn new_device(&self, id: &str) -> Device {
        let now = self.groupware.node.clock.timestamp();
        Device {
            id: id.to_owned(),
            first_use: now,
            last_use: now,
            secret: rand::random(),
            ..Device::default()
        }
    }

    /// The user's devices, each with the name of its record.
    async fn stored_devices(&self) -> Result<Vec<(String, Device)>> {
        let (tenant, account) = (self.tenant, self.account);
        self.read(move |reader| Ok(devices(reader.view, tenant, account)?))
            .await
    }

    async fn stored_device(&self, id: &str) -> Result<Option<(String, Device)>> {
        let stored = self.stored_devices().await?;
        Ok(stored.into_iter().find(|(_, device)| device.id == id))
    }

    async fn replace_device(&self, name: &str, old: &Device, new: &Device) -> Result<()> {
        if old == new {
            return Ok(());
        }

        let save = Save::new(&DEVICES, self.tenant, name, new)?.replacing(Some(old))?;
        let mut commands = vec![Command::Save(save)];
        if (old.blocked, old.wipe) != (new.blocked, new.wipe) {
            commands.push(self.wake());
        }
        self.commit(commands).await.map(drop)
    }

    async fn add_device(&self, device: &Device) -> Result<()> {
        let (name, other_name) = self.names_of_new_device(&device.id).await?;

        // The record's name depends on the cluster's format level. During an upgrade another node may add the same device under the other
        // name, so require that name to be unused.
        let save = Save::new(&DEVICES, self.tenant, &name, device)?.replacing(None::<&Device>)?;
        let is_only_record = Save::unchanged(&DEVICES, self.tenant, &other_name, None)?;

        let mut commands = vec![Command::Save(save), Command::Save(is_only_record)];
        commands.extend(self.room_for_device().await?);
        commands.push(self.wake());
        self.commit(commands).await.map(drop)
    }

    /// The two names that a new device's record can have, clear or hidden, depending on the cluster's format level. The name to use now
    /// comes first.
    async fn names_of_new_device(&self, id: &str) -> Result<(String, String)> {
        let node = self.groupware.node.clone();
        let account = self.account;
        let id = id.to_owned();

        // Read the store directly, because a `Reader` sees only its tenant. The secret for hiding names and the cluster's format level
        // belong to the whole server.
        let read = self
            .groupware
            .node
            .read(move |store| -> Result<(String, String)> {
                let clear = clear_name(account, &id);
                let hidden =
                    hidden_name(&store.of_tenant(None).snapshot(), account, &id)?.ok_or_else(|| {
                        Problem::unavailable("the store has no secret for the names of devices yet")
                    })?;
                if node.has_format_level(HIDDEN_NAMES_FORMAT_LEVEL)? {
                    Ok((hidden, clear))
                } else {
                    Ok((clear, hidden))
                }
            });
        read.await?
    }

    /// Commands that forget the devices that were used least recently: Outlook has a new id at each start.
    async fn room_for_device(&self) -> Result<Vec<Command>> {
        let mut devices = self.stored_devices().await?;
        let surplus = (devices.len() + 1).saturating_sub(MAX_DEVICES);
        devices.retain(|(_, device)| !device.blocked && device.wipe.is_none());
        devices.sort_by_key(|(_, device)| device.last_use);
        let too_many =
            || GroupwareError::TooLarge(format!("the account has {MAX_DEVICES} blocked or wiped devices"));
        let forget = |(name, device): &(String, Device)| {
            let delete = Save::delete(&DEVICES, self.tenant, name);
            Ok(Command::Save(delete.replacing(Some(device))?))
        };
        devices
            .get(..surplus)
            .ok_or_else(too_many)?
            .iter()
            .map(forget)
            .collect()
    }

    const fn wake(&self) -> Command {
        let (tenant, account) = (self.tenant, self.account);
        Command::WakeAccount(WakeAccount { tenant, account })
    }
}
