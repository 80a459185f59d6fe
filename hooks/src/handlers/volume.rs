//! Which configured volume a call is about.

use two_node_ha_config::Config;

use crate::call::Call;
use crate::settings::Settings;

/// The configuration, if the call is about its volume; else why not.
pub(super) fn config_of_volume<'a>(
    call: &Call,
    settings: &'a Settings,
) -> Result<&'a Config, String> {
    let Some(config) = settings.config() else {
        let why = settings
            .problem
            .as_deref()
            .unwrap_or("there is no configuration");
        return Err(format!("DRBD's backing device is not known: {why}"));
    };
    let volume = &config.volume;
    let minors = call.request.minors();
    let resource = call.request.resource.as_ref();
    if resource.is_some_and(|resource| *resource != volume.resource)
        || (!minors.is_empty() && !minors.contains(&volume.minor))
    {
        return Err(format!(
            "{} is not the configured volume ({} of {})",
            call.request.subject(),
            volume.device.display(),
            volume.resource
        ));
    }
    Ok(config)
}
